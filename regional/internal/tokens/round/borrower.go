package round

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/memstore"
)

const (
	epsilon = memstore.Epsilon
	// maxRounds bounds the rounds in flight on a node, so that a flood of keys stays in its region.
	maxRounds = 2000
)

// Bucket names a token bucket, with the capacity and the refill per second of all regions together.
type Bucket struct {
	Policy, Key      string
	Capacity, Refill float64
}

// BucketOf returns the bucket of a loan that has the numbers of the whole limit.
func BucketOf(loan quota.Loan) Bucket {
	return Bucket{Policy: loan.Policy, Key: loan.Key, Capacity: loan.Capacity, Refill: loan.Refill}
}

// Borrowed is the answer to a check that lacks tokens.
type Borrowed struct {
	Granted bool
	// Others estimates what the other regions have left. If Exhausted, it includes this region.
	Others float64
	// Wait is how long the region denies this cost without asking again.
	Wait time.Duration
	// Exhausted says that the regions together had too little, as opposed to answering too late.
	Exhausted bool
}

// Wait is how long a loan may take.
type Wait struct {
	// Regions is the time for the lenders. If another node of the region borrows, its answer may take Handover longer.
	Regions, Handover time.Duration
}

// Config holds the dependencies of a Borrower.
type Config struct {
	Self *cluster.Self
	Work *background.Group
	// Neighbour calls Serve on another node of this region.
	Neighbour func(ctx context.Context, node string, loan quota.Loan) (Borrowed, error)
	// NewSource returns the source of a round that a loan starts.
	NewSource func(quota.Loan) Source
	// Refused is told of each loan that finds too many rounds in flight.
	Refused func(context.Context, quota.Loan)
}

// Borrower runs the rounds of one node.
type Borrower struct {
	Pace Pace

	config   Config
	queues   queues
	inFlight atomic.Int64
}

// NewBorrower returns a borrower without waiters.
func NewBorrower(c Config) *Borrower {
	return &Borrower{config: c, Pace: Pace{self: c.Self}, queues: queues{budget: c.Self.Memory}}
}

// Borrow obtains tokens through the node that borrows for the key, until the wait or ctx ends.
// A loan that wants nothing is a background request: it refills this region's copy, or pays its debt.
func (b *Borrower) Borrow(ctx context.Context, loan quota.Loan, wait Wait) Borrowed {
	q := b.queues.get(BucketOf(loan))
	if loan.Want > 0 {
		q.ranShort.Store(true)
		q.addDemand(loan)
	}

	forRegions, cancel := context.WithTimeout(ctx, wait.Regions)
	defer cancel()

	if node := cluster.Pick(b.config.Self.Nodes(), loan.Key); node != b.config.Self.Node {
		if denial, ok := q.cachedDenial(loan.Want); ok {
			return denial
		}

		deadline, _ := forRegions.Deadline()
		forAnswer, cancel := context.WithDeadline(ctx, deadline.Add(wait.Handover))
		defer cancel()

		answer, err := b.askNeighbour(forAnswer, node, loan, deadline)
		if err == nil {
			q.learn(loan.Want, answer)
		}
		if err == nil || !time.Now().Before(deadline) || ctx.Err() != nil {
			return answer
		}
	}

	// This node borrows for the key, or stands in for one that is down before gossip knows.
	return b.Serve(forRegions, loan)
}

// Serve answers a loan on the node that borrows for its key.
func (b *Borrower) Serve(ctx context.Context, loan quota.Loan) Borrowed {
	q := b.queues.get(BucketOf(loan))
	if denial, ok := q.cachedDenial(loan.Want); ok {
		return denial
	}
	if b.Saturated() {
		b.config.Refused(ctx, loan)
		return Borrowed{Others: q.lastOthers(), Wait: cluster.FailureWait}
	}

	start := b.starter(context.WithoutCancel(ctx), loan)
	if loan.Want == 0 {
		select {
		case <-q.backgroundRound(start).signals.concluded:
		case <-ctx.Done():
		}
		return Borrowed{Granted: true, Others: q.lastOthers()}
	}

	w := q.add(loan.Want, start)
	select {
	case answer := <-w.result:
		return answer
	case <-ctx.Done():
		b.beforeOverdraft(context.WithoutCancel(ctx), q, loan)
		q.abandon(w)
		return <-w.result
	}
}

// starter returns the function that runs a new round for a loan.
func (b *Borrower) starter(ctx context.Context, loan quota.Loan) func(*round) {
	return func(r *round) {
		r.borrower = b
		r.loan = loan
		b.Go(func() { r.run(ctx) })
	}
}

// Saturated reports whether this node has too many rounds in flight to start another.
func (b *Borrower) Saturated() bool { return b.inFlight.Load() >= maxRounds }

// Go runs a job in the background that counts as a round in flight.
func (b *Borrower) Go(job func()) {
	b.inFlight.Add(1)
	b.config.Work.Go(func() {
		defer b.inFlight.Add(-1)
		job()
	})
}

// Elsewhere estimates the tokens outside this region, which has the given share.
// It reports false unless a check has lacked tokens lately.
func (b *Borrower) Elsewhere(key string, share float64) (tokens float64, known bool) {
	q := b.queues.find(key)
	if q == nil || !q.ranShort.Load() {
		return 0, false
	}
	return q.elsewhere(share), true
}

// Exhausted reports whether all regions have answered a round lately, and had too little for a cost.
func (b *Borrower) Exhausted(key string, cost float64) bool {
	q := b.queues.find(key)
	return q != nil && q.isExhausted(cost)
}

// Forget drops the cached denial of a key. After a reset, the tokens in its pool are void too.
func (b *Borrower) Forget(key string, reset bool) {
	if q := b.queues.find(key); q != nil {
		q.forget(reset)
	}
}
