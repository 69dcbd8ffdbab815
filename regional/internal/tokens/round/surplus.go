package round

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
)

// SurplusWait is how long tokens that do not fit into this region's copy wait in the pool
// for further checks, before they go back to their lenders.
const SurplusWait = 100 * time.Millisecond

// placeSurplus puts the pool back into the bucket, unless a check waits for it.
// It runs after every reply and every round, so that no token stays in the pool.
func (r *round) placeSurplus(ctx context.Context) {
	if r.plan.Kind == LargeCost {
		<-r.signals.concluded
	}
	if r.plan.Decided != nil {
		<-r.plan.Decided
	}
	if !r.beforeReturn(ctx) {
		return
	}

	rest := r.depositSurplus(ctx)
	if rest.Tokens < epsilon {
		return
	}

	r.queue.putBack(rest.Tokens)
	r.borrower.config.Work.Sleep(SurplusWait)

	rest = r.depositSurplus(ctx)
	if rest.Tokens >= epsilon {
		r.source.Return(ctx, rest)
	}
}

// beforeReturn calls Plan.BeforeReturn, if the pool was too small for a cost.
// It reports false if another goroutine is doing that, which then places the surplus.
func (r *round) beforeReturn(ctx context.Context) bool {
	cost, denied := r.queue.deniedSurplus()
	if !denied || r.plan.BeforeReturn == nil {
		return true
	}

	if !r.returning.CompareAndSwap(false, true) {
		return false
	}
	defer r.returning.Store(false)

	for _, g := range r.plan.BeforeReturn(ctx, cost) {
		r.queue.receiveLent(g)
	}
	return true
}

// depositSurplus moves the surplus into this region's copy, and returns what did not fit.
func (r *round) depositSurplus(ctx context.Context) (rest Surplus) {
	s, ok := r.queue.takeSurplus()
	if ok {
		s.Tokens = r.source.Deposit(ctx, s)
	}
	return s
}

// beforeOverdraft moves the pool into this region's copy, before a waiter leaves without tokens.
// The store then decides on that check's overdraft, and counts only the tokens in the copy.
func (b *Borrower) beforeOverdraft(ctx context.Context, q *queue, loan quota.Loan) {
	if !q.allowsOverdrafts() {
		return
	}

	q.awaitMoves() // their tokens may serve the waiter, and a new home would deny it without them
	s, ok := q.takePool()
	if !ok {
		return
	}

	source := b.config.NewSource(loan)
	s.Tokens = source.Deposit(ctx, s)
	if s.Tokens >= epsilon {
		b.config.Work.Go(func() { source.Return(ctx, s) })
	}
}
