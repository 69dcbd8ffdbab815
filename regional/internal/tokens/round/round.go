package round

import (
	"context"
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
	// final marks the round of an overloaded key or of a long burst, see Plan.Final.
	final bool
	// repeat says that the round has taken over the waiters of another.
	repeat atomic.Bool
}

// replies sums up the grants that reached a round in time.
type replies struct {
	answered int
	// plenty says that a lender had all that the round asked for.
	plenty, moving bool
}

func (r *round) run(ctx context.Context) {
	background.Run(func() { // the next round waits for this one, even after a panic
		r.gather()
		began := time.Now()
		r.source = r.borrower.config.NewSource(r.loan)
		r.open(ctx)
		got := r.ask(ctx)
		r.queue.close(r)
		r.conclude(ctx, began, got)
	})
	close(r.done)
	r.placeSurplus(ctx)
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
	need := r.queue.depart(r)
	if own, called := r.source.Open(ctx, need); called {
		r.queue.receive(own, true)
	}
	if need.Waiting {
		need.Tokens, need.All = r.queue.missing(r)
	}
	r.plan = r.source.Plan(ctx, need)
	if r.plan.Final {
		r.queue.makeFinal(r)
	}
}

// ask fetches from all lenders at once.
func (r *round) ask(ctx context.Context) (got replies) {
	if len(r.plan.Lenders) == 0 {
		return replies{plenty: r.plan.Tokens <= 0}
	}
	grants := make(chan Grant, len(r.plan.Lenders))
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
			got.moving = got.moving || g.Moving
			if !g.Failed {
				got.answered++
				got.plenty = got.plenty || (!r.final && g.Tokens >= r.plan.Tokens-epsilon)
			}
		case <-timeout.C:
			return got
		}
	}
	return got
}

func (r *round) fetch(ctx context.Context, lender string) Grant {
	g := r.source.Ask(ctx, lender)
	r.queue.receive(g, false)
	if g.Gained {
		r.withdrawOwn(ctx) // also for the waiters of later rounds
	}
	return g
}

// withdrawOwn takes what the waiters lack from this region's copy.
func (r *round) withdrawOwn(ctx context.Context) (own Grant) {
	if _, all := r.queue.missing(r); all > 0 {
		own = r.source.Withdraw(ctx, all)
		r.queue.receive(own, true)
	}
	return own
}

// conclude answers the round's remaining waiters, or moves them to a new round.
func (r *round) conclude(ctx context.Context, began time.Time, got replies) {
	if r.missing() == 0 {
		return
	}
	if r.previous != nil {
		<-r.previous // its surplus may be enough
	}
	own := r.withdrawOwn(ctx) // what refilled meanwhile
	// With plenty, earlier waiters took this round's tokens.
	moreElsewhere := got.plenty || (got.moving && !r.repeat.Load())
	if moreElsewhere && !own.Whole {
		r.queue.retry(r, r.borrower.starter(ctx, r.loan))
	} else {
		r.queue.deny(r, began, got.answered == len(r.plan.Lenders))
	}
}

// placeSurplus puts the tokens that no check waits for back into the bucket.
func (r *round) placeSurplus(ctx context.Context) {
	if r.plan.Decided != nil {
		<-r.plan.Decided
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

// depositSurplus empties the queue into this region's copy, and returns what did not fit.
func (r *round) depositSurplus(ctx context.Context) (rest Surplus) {
	s, ok := r.queue.takeSurplus()
	if ok {
		s.Tokens = r.source.Deposit(ctx, s)
	}
	return s
}
