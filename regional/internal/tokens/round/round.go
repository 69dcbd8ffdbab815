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
)

// round is one request to each lender, for the waiters that arrived within GatherTime.
type round struct {
	// These fields are set before the round runs.
	borrower *Borrower
	queue    *queue
	loan     quota.Loan // the request that started the round
	retries  int        // earlier rounds that have failed to pay the debt since the last check
	signals  signals
	previous signals // of the round that started before this one; zero for the first

	// The round's goroutine sets these before it asks the lenders.
	source   Source
	departed time.Time
	plan     Plan
	final    bool // the bucket is overloaded, or the plan is Final

	// queue.mu guards these.
	state  state
	missed bool // a background request came after the departure, too late for the plan

	// These are shared with the goroutines of the requests, which can outlast the round, and with other rounds.
	repeat     atomic.Bool // the round has taken over the waiters or the debt of another
	whole      atomic.Bool // this region's copy has turned out to be the whole bucket
	returning  atomic.Bool // Plan.BeforeReturn is running
	unsettled  atomic.Bool // the store has failed to show this region's debt, or to take its payment
	requests   sync.WaitGroup
	agreements agreements
}

// replies sums up the grants that reached a round before its timeout.
type replies struct {
	tokens   float64
	answered int  // grants that have not Failed
	complete int  // those of them that are neither Partial nor Late
	plenty   bool // a lender gave all that the round asked for, so it may have more
	moving   bool // a grant was Moving
}

// run takes a round through its states.
func (r *round) run(ctx context.Context) {
	r.source = r.borrower.config.NewSource(r.loan)

	var got replies
	background.Run(func() { // recovers from a panic, since later rounds wait for this one
		r.gather()
		if needless := r.awaitExclusive(); needless {
			return
		}

		need := r.depart(ctx) // enters planning
		r.makePlan(ctx, need)

		r.enter(asking)
		got = r.ask(ctx)

		r.enter(concluding)
		r.conclude(ctx, got)
	})

	r.enter(followingUp)
	if r.plan.Debt > 0 { // followUp may then sleep, which must not delay the surplus
		r.borrower.config.Work.Go(func() { r.followUp(ctx, got) })
	} else {
		r.followUp(ctx, got)
	}

	r.placeSurplus(ctx)
}

// missing returns the tokens that the round's waiters lack.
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

// awaitExclusive keeps gathering while an Exclusive round is in flight. It reports whether
// that round has gained the whole bucket, and has served the waiters of this one.
func (r *round) awaitExclusive() (needless bool) {
	if r.previous.planned != nil {
		<-r.previous.planned // only its plan shows whether it is Exclusive
	}

	exclusive := r.queue.exclusiveRound()
	if exclusive == nil {
		return false
	}

	<-exclusive.signals.concluded
	if !exclusive.whole.Load() {
		return false
	}

	r.queue.stopJoining(r)
	return r.missing() == 0
}

// depart ends the gathering, and serves the waiters from this region's copy. It returns what they needed before that.
func (r *round) depart(ctx context.Context) Need {
	r.departed = time.Now()
	endMove := r.queue.beginMove()
	defer endMove()

	need := r.queue.enterPlanning(r)
	if own, withdrew := r.source.Open(ctx, need); withdrew {
		r.whole.Store(own.Whole)
		r.unsettled.Store(need.Ahead && own.Arrival != InTime)
		r.queue.receiveOwn(own)
	}
	return need
}

// makePlan chooses the lenders for the tokens that are still missing.
func (r *round) makePlan(ctx context.Context, need Need) {
	if need.Waiting() {
		need.Tokens, need.All = r.queue.missing(r)
	}

	r.plan = r.source.Plan(ctx, need)
	r.queue.notePlan(r)
}

// ask fetches from all lenders at once, and waits for them until the plan's timeout.
func (r *round) ask(ctx context.Context) (got replies) {
	if len(r.plan.Lenders) == 0 {
		return replies{plenty: r.plan.Tokens <= 0}
	}

	grants := make(chan Grant, len(r.plan.Lenders))
	r.requests.Add(len(r.plan.Lenders))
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

// count adds a grant to the sum of the replies.
func (r *round) count(got *replies, g Grant) {
	got.tokens += g.Tokens
	got.moving = got.moving || g.Moving
	if g.Arrival == Failed {
		return
	}

	got.answered++
	if !g.Partial && g.Arrival != Late {
		got.complete++
	}
	if !r.final && g.Tokens >= r.plan.Tokens-epsilon {
		got.plenty = true
	}
}

// heardAll reports whether the replies account for all tokens of the bucket.
func (r *round) heardAll(got replies) bool {
	return got.complete == len(r.plan.Lenders) && !r.plan.Partial
}

// fetch asks one lender, and returns its grant. The tokens pay this region's debt first, and the rest enters the pool.
func (r *round) fetch(ctx context.Context, lender string) Grant {
	defer r.requests.Done()

	g := r.source.Ask(ctx, lender)
	if r.plan.Kind != Batched {
		r.borrower.Pace.measure(lender, time.Since(r.departed))
	}

	rest := g
	rest.Tokens = r.payDebt(ctx, g)

	late := 0.0
	if g.Arrival == Late {
		late = rest.Tokens
		rest.Tokens = 0
	}
	r.queue.receiveLent(rest)

	if r.plan.Kind == Batched && g.Arrival == Failed {
		r.queue.noteLostReply()
	}
	if g.Agreed && r.agreements.add(late) == len(r.plan.Lenders) {
		r.gain(ctx)
	}
	return g
}
