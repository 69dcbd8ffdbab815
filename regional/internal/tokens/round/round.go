package round

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
)

const (
	// A round departs when no waiter has joined it for gatherGap, and after GatherTime at the latest.
	gatherGap = 2500 * time.Microsecond
	// GatherTime is the most that a round adds to the round trip.
	GatherTime = 10 * time.Millisecond
	// HoldSurplus is how long tokens that do not fit into this region's copy wait for further checks before they go back.
	HoldSurplus = 100 * time.Millisecond
)

// round is one request to each lender, for the waiters that arrived within GatherTime.
type round struct {
	borrower *Borrower
	queue    *queue
	// loan is the request that started the round.
	loan   quota.Loan
	source Source
	plan   Plan
	// previous is closed when the round before has ended; nil for the first.
	previous <-chan struct{}
	done     chan struct{}
	// planned is closed when it is known whether the round is exclusive. previousPlan is that of the round before.
	planned      chan struct{}
	previousPlan <-chan struct{}
	// final marks the round of an overloaded key or of a long burst, see Plan.Final.
	final bool
	// repeat says that the round has taken over the waiters or the debt of another.
	repeat atomic.Bool
	// retries counts the rounds that have failed to pay a debt since its last check.
	retries int
	// whole says that this region's copy has turned out to be the whole bucket.
	whole      atomic.Bool
	agreements agreements
	departed   time.Time
	// fetching counts the requests in flight, which can outlast the round.
	fetching sync.WaitGroup
	// returning says that Plan.BeforeReturn is running.
	returning atomic.Bool
}

// replies sums up the grants that reached a round in time.
type replies struct {
	answered int
	tokens   float64
	// plenty says that a lender had all that the round asked for.
	plenty bool
	// moving says that a grant was Moving, and partial that one was Partial or Late.
	moving, partial bool
}

func (r *round) run(ctx context.Context) {
	var got replies
	r.source = r.borrower.config.NewSource(r.loan)
	background.Run(func() { // the next round waits for this one, even after a panic
		if !r.prepare(ctx) {
			return
		}
		got = r.ask(ctx)
		r.queue.close(r)
		r.conclude(ctx, got)
	})
	r.queue.close(r)
	r.queue.exclusive.CompareAndSwap(r, nil)
	close(r.done)
	if r.plan.Debt > 0 {
		r.borrower.config.Work.Go(func() { r.followUp(ctx, got) })
	} else {
		r.followUp(ctx, got)
	}
	r.placeSurplus(ctx)
}

// prepare gathers waiters and plans the round, unless it has become needless.
func (r *round) prepare(ctx context.Context) (needed bool) {
	defer close(r.planned)
	r.gather()
	if r.awaitExclusive() {
		return false
	}
	r.open(ctx)
	return true
}

// awaitExclusive gathers until an exclusive round has ended, and reports whether that has made this one needless.
func (r *round) awaitExclusive() (needless bool) {
	if r.previousPlan != nil { // tokens fetched beside an exclusive round would be missing from the whole bucket
		<-r.previousPlan
	}
	exclusive := r.queue.exclusive.Load()
	if exclusive == nil {
		return false
	}
	<-exclusive.done
	if !exclusive.whole.Load() {
		return false
	}
	r.queue.close(r)
	return r.missing() == 0
}

func (r *round) missing() float64 {
	tokens, _ := r.queue.missing(r)
	return tokens
}

// gather waits for the rest of a burst.
func (r *round) gather() {
	for began := time.Now(); time.Since(began) < GatherTime; {
		before := r.missing()
		time.Sleep(gatherGap)
		if r.missing() <= before {
			return
		}
	}
}

// open takes what this region's copy has, and plans the rest.
func (r *round) open(ctx context.Context) {
	r.departed = time.Now()
	need := r.depart(ctx)
	if need.Waiting {
		need.Tokens, need.All = r.queue.missing(r)
	}
	r.plan = r.source.Plan(ctx, need)
	r.queue.repays.Store(r.plan.Repays())
	if r.plan.Repayment == Exclusive {
		r.queue.exclusive.Store(r)
	}
	if r.plan.Final {
		r.queue.makeFinal(r)
	}
}

func (r *round) depart(ctx context.Context) Need {
	defer r.queue.beginMove()()
	need := r.queue.depart(r)
	if own, called := r.source.Open(ctx, need); called {
		r.whole.Store(own.Whole)
		r.queue.receiveOwn(own)
	}
	return need
}

// ask fetches from all lenders at once.
func (r *round) ask(ctx context.Context) (got replies) {
	if len(r.plan.Lenders) == 0 {
		return replies{plenty: r.plan.Tokens <= 0}
	}
	grants := make(chan Grant, len(r.plan.Lenders))
	r.fetching.Add(len(r.plan.Lenders))
	for _, lender := range r.plan.Lenders {
		r.borrower.config.Work.Go(func() {
			grants <- r.fetch(ctx, lender)
			r.placeSurplus(ctx)
		})
	}
	timeout := time.NewTimer(r.plan.Timeout)
	defer timeout.Stop()
	for range r.plan.Lenders {
		select {
		case g := <-grants:
			r.count(&got, g)
		case <-timeout.C:
			return got
		}
	}
	return got
}

func (r *round) count(got *replies, g Grant) {
	got.tokens += g.Tokens
	got.moving = got.moving || g.Moving
	got.partial = got.partial || g.Partial || g.Arrival == Late
	if g.Arrival != Failed {
		got.answered++
		gaveAllAsked := !r.final && g.Tokens >= r.plan.Tokens-epsilon
		got.plenty = got.plenty || gaveAllAsked
	}
}

func (r *round) fetch(ctx context.Context, lender string) Grant {
	defer r.fetching.Done()
	g := r.source.Ask(ctx, lender)
	if !r.plan.Batched {
		r.borrower.Pace.measure(lender, time.Since(r.departed))
	}
	rest := g
	paysDebt := g.Tokens > 0 && r.plan.Repays() && (g.Arrival == Late || r.queue.inDebt())
	if paysDebt {
		own := r.source.Pay(ctx, g.Tokens)
		rest.Tokens, own.Tokens = own.Tokens, 0
		r.queue.receiveOwn(own)
	}
	late := 0.0
	if g.Arrival == Late {
		late, rest.Tokens = rest.Tokens, 0
	}
	r.queue.receiveLent(rest)
	if r.plan.Batched && g.Arrival == Failed {
		r.queue.disturb()
	}
	if g.Agreed && r.agreements.add(late) == len(r.plan.Lenders) {
		r.gain(ctx)
	}
	return g
}

// withdrawOwn takes what the waiters lack from this region's copy.
func (r *round) withdrawOwn(ctx context.Context) (own Grant) {
	defer r.queue.beginMove()()
	if _, all := r.queue.missing(r); all > 0 {
		own = r.source.Withdraw(ctx, all)
		r.queue.receiveOwn(own)
	}
	return own
}

// conclude answers the round's remaining waiters, or moves them to a new round.
func (r *round) conclude(ctx context.Context, got replies) {
	complete := r.heardAll(got)
	if !complete && !r.plan.Batched { // the replies to a batched round may come after its end
		r.queue.disturb()
	}
	if r.plan.Repays() && r.queue.disturbedLately() {
		complete = false
	}
	if r.missing() == 0 {
		return
	}
	if r.previous != nil {
		<-r.previous // its surplus may be enough
	}

	own := r.withdrawOwn(ctx) // what refilled meanwhile
	storeFailed := own.FromMemory || own.Arrival == Failed
	if storeFailed && got.moving && r.plan.Repays() { // the lenders have frozen their tokens for a claim that this store cannot decide
		complete = false
	}

	// With plenty, earlier waiters took this round's tokens.
	moreElsewhere := got.plenty || (got.moving && !r.repeat.Load())
	if moreElsewhere && !own.Whole {
		r.queue.retry(r, r.borrower.starter(ctx, r.loan))
		return
	}
	if !complete && !own.Whole {
		r.borrower.beforeOverdraft(ctx, r.queue, r.loan)
	}
	r.queue.deny(r, r.departed, complete || own.Whole)
}

// heardAll reports whether the replies speak for the whole bucket.
func (r *round) heardAll(got replies) bool {
	return got.answered == len(r.plan.Lenders) && !got.partial && !r.plan.Partial
}

// placeSurplus puts the tokens that no check waits for back into the bucket.
func (r *round) placeSurplus(ctx context.Context) {
	if r.plan.Together {
		<-r.done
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
	r.borrower.config.Work.Sleep(HoldSurplus)
	if rest := r.depositSurplus(ctx); rest.Tokens >= epsilon {
		r.source.Return(ctx, rest)
	}
}

// beforeReturn calls Plan.BeforeReturn, if the held tokens were too few for a cost.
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

// depositSurplus empties the queue into this region's copy, and returns what did not fit.
func (r *round) depositSurplus(ctx context.Context) (rest Surplus) {
	s, ok := r.queue.takeSurplus()
	if ok {
		s.Tokens = r.source.Deposit(ctx, s)
	}
	return s
}
