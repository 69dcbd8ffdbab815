package leases

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
)

// Sum is the costs of some checks.
type Sum struct {
	// Policy and Charge are those of the last check.
	Policy *quota.Policy
	Charge *quota.Charge
	Units  int64
	Checks int64
	// Since is the time of the first check.
	Since time.Time
}

// Commit adds the cost of an admitted check to its lease's next sum. The lease may have closed meanwhile.
func (t *Table) Commit(taken *Taken, policy *quota.Policy, q *quota.Charge) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := taken.lease
	if l.next.Checks == 0 {
		l.next.Since = q.Account.At
		t.sums.Add(l.next.Since)
		t.cfg.Announce()
	}
	l.next.Policy = policy
	l.next.Charge = q
	l.next.Units += taken.cost
	l.next.Checks++

	if l.hurry == nil {
		l.hurry = make(chan struct{}, 1)
		t.cfg.Work.Go(func() { t.chargeSums(l) })
	}
	if l.next.Units > l.mayHold/2 && len(l.hurry) == 0 { // the other half lasts until the answer
		l.hurry <- struct{}{}
	}
}

// chargeSums charges one sum at a time, until no check has begun another.
func (t *Table) chargeSums(l *Lease) {
	for more := true; more; {
		sum := t.collect(l)
		background.Run(func() { t.cfg.Charge(sum) })

		t.mu.Lock()
		t.sums.Remove(sum.Since)
		l.held -= sum.Units
		more = l.next.Checks > 0
		if !more {
			l.hurry = nil
		}
		t.mu.Unlock()
	}
}

// collect waits until the next sum is due, and takes it.
func (t *Table) collect(l *Lease) Sum {
	t.mu.Lock()
	due := l.next.Since.Add(interval)
	hurry := l.hurry
	t.mu.Unlock()

	select {
	case <-time.After(time.Until(due)):
	case <-hurry:
	case <-t.cfg.Work.Context().Done():
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	sum := l.next
	l.next = Sum{}
	if len(hurry) > 0 {
		<-hurry
	}
	return sum
}

// Oldest returns the time of the oldest check whose cost only a lease has; zero if there is none.
func (t *Table) Oldest() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sums.Oldest()
}

// AwaitSums returns when the sums that have begun so far are charged or held.
func (t *Table) AwaitSums(ctx context.Context) error {
	began := time.Now()
	for oldest := t.Oldest(); !oldest.IsZero() && !oldest.After(began); oldest = t.Oldest() {
		if !background.Sleep(ctx, interval) {
			return ctx.Err()
		}
	}
	return nil
}
