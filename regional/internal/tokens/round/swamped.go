package round

import (
	"time"

	"github.com/weirhq/weir/quota"
)

// A bucket is swamped once a crowd of checks on this node has asked to borrow within a second, and either the other regions
// had nothing left, or the crowd wants twice what the whole bucket admits in that time.
// The estimates of all regions have caught up with such a start after swampedFor.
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
	drained := q.shortage.complete && time.Since(q.shortage.answered) < recentShortage
	if d.checks > crowd && (drained || d.tokens > 2*(loan.Capacity+loan.Refill)) {
		d.swampedAt = time.Now()
	}
}

// Swamped reports whether a bucket's caller is far over the limit, whatever the other regions hold.
func (b *Borrower) Swamped(key string) bool {
	q := b.queues.find(key)
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Since(q.demand.swampedAt) < swampedFor
}
