package round

import (
	"time"

	"github.com/weirhq/weir/quota"
)

// A bucket is swamped once more than crowd checks on this node have asked to borrow within a second,
// and either all regions had too little, or those checks want twice what the bucket admits in that time.
// It stays so for swampedFor, by when every region's estimate of the bucket reflects the flood.
const (
	crowd      = 10
	swampedFor = 10 * time.Second
)

// demand is what the checks on this node have asked to borrow since a time.
type demand struct {
	since     time.Time
	checks    int
	tokens    float64
	swampedAt time.Time
}

func (q *queue) addDemand(loan quota.Loan) {
	q.mu.Lock()
	defer q.mu.Unlock()

	d := &q.demand
	if time.Since(d.since) > time.Second {
		*d = demand{since: time.Now(), swampedAt: d.swampedAt}
	}
	d.checks++
	d.tokens += loan.Want

	drained := q.shortage.outcome == exhausted && q.shortage.recent()
	if d.checks > crowd && (drained || d.tokens > 2*(loan.Capacity+loan.Refill)) {
		d.swampedAt = time.Now()
	}
}

// Swamped reports whether a bucket's subject is so far over the limit that it gets no overdraft.
func (b *Borrower) Swamped(key string) bool {
	q := b.queues.find(key)
	if q == nil {
		return false
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Since(q.demand.swampedAt) < swampedFor
}
