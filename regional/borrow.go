package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
)

// One node of each region borrows for a key, because two would take each other's tokens.
// Short checks become claims in that node's borrowQueue, and rounds fetch what they lack.

// Borrowed is the answer to a short check.
type Borrowed struct {
	Granted bool
	// Others estimates what the other regions have left. If Exhausted, it includes this region.
	Others float64
	// Wait is how long the region denies this cost without asking again.
	Wait time.Duration
	// Exhausted says that the regions together had too little, as opposed to answering too late.
	Exhausted bool
}

// borrowFor obtains tokens through the node that borrows for the key. A want of 0 borrows ahead.
func (l *Limiter) borrowFor(ctx context.Context, c *charge, want float64) Borrowed {
	ctx, cancel := context.WithTimeout(ctx, borrowWait(c.Policy))
	defer cancel()
	loan := Transfer{Bucket: c.bucket(), Op: Withdraw, Amount: want, Keep: c.reserve()}.Loan()
	if node := pick(l.Peers.Nodes(), c.Key); node != l.Node {
		q := l.queues.get(c.bucket())
		if b, ok := q.cachedDenial(want); ok {
			return b
		}
		b, err := l.Peers.Borrow(ctx, node, loan)
		if err == nil {
			q.learn(want, b)
		}
		if err == nil || ctx.Err() != nil {
			return b
		}
	}
	return l.claimTokens(ctx, loan) // also when that node is down and gossip does not know yet
}

// borrowAhead refills this region's part in the background, before a check has to wait.
func (l *Limiter) borrowAhead(c *charge, q *borrowQueue) {
	if _, exhausted := q.cachedDenial(c.need); exhausted || !q.borrowingAhead.CompareAndSwap(false, true) {
		return
	}
	copied := *c
	l.work.Go(func() {
		defer q.borrowingAhead.Store(false)
		l.borrowFor(context.Background(), &copied, 0)
	})
}

// Borrow serves a short check of another node in this region from the other regions' parts.
// A loan that wants nothing borrows ahead.
func (l *Limiter) Borrow(ctx context.Context, loan quota.Loan) Borrowed {
	ctx, cancel := beforeDeadline(ctx) // tokens granted after the neighbour has left would be lost
	defer cancel()
	return l.claimTokens(ctx, loan)
}

func (l *Limiter) claimTokens(ctx context.Context, loan quota.Loan) Borrowed {
	q := l.queues.get(bucketOf(loan))
	if b, ok := q.cachedDenial(loan.Want); ok {
		return b
	}
	if l.rounds.Load() >= maxRounds {
		l.Metrics.flooded.Inc()
		return Borrowed{Others: q.answer(false).Others, Wait: failureWait}
	}
	start := func(r *round) { l.startRound(context.WithoutCancel(ctx), q, r, loan) }
	if loan.Want == 0 {
		select {
		case <-q.anyRound(start).done:
		case <-ctx.Done():
		}
		return q.answer(true)
	}
	c := q.add(loan.Want, start)
	select {
	case b := <-c.result:
		return b
	case <-ctx.Done():
		q.abandon(c)
		return <-c.result
	}
}
