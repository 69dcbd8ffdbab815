package regional

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/quota"
)

// Config of a Limiter.
type Config struct {
	Region, Node string
	Store        Store
	Peers        Peers
	Metrics      *Metrics
	// Ledger receives the usage of quotas. Nil keeps it in the regions' stores only.
	Ledger Ledger
}

// Limiter decides the checks of one node.
type Limiter struct {
	Config

	policies   atomic.Pointer[policies]
	shares     atomic.Pointer[map[string]float64]
	storeCalls atomic.Int64 // checks and batches that wait for the store
	local      *Memory      // decides while the store does not answer

	queues    borrowQueues
	rounds    atomic.Int64 // borrow rounds in flight
	estimates estimates
	leases    sync.Map           // *lease by store key
	turns     [256]atomic.Uint32 // for nextSubBucket, by the hash of a key
	replicas  replicas
	quotas    quotaState

	demand  demand
	top     atomic.Pointer[top] // nil while Top is not running
	topTurn sync.Mutex
	denials denials

	repairs atomic.Int64 // best-effort jobs in flight
	work    sync.WaitGroup
	done    chan struct{}
}

// policies is an index and what the limiter derives from it.
type policies struct {
	index *quota.Index
	units map[string]bool
}

// New returns a limiter without policies. Check fails with quota.ErrUnavailable until SetPolicies.
func New(c Config) *Limiter {
	l := &Limiter{Config: c, local: NewMemory(), done: make(chan struct{})}
	l.demand.tokens = map[string]float64{}
	l.policies.Store(&policies{})
	l.shares.Store(&map[string]float64{})
	l.initQuotas()
	if c.Metrics != nil {
		c.Metrics.limiter.Store(l)
	}
	return l
}

// Close returns leases, sends unsynced usage and waits for background work. No check may follow.
func (l *Limiter) Close() {
	close(l.done)
	l.work.Wait()
	l.logDenials()
}

// SetPolicies puts a set into force for the next check.
func (l *Limiter) SetPolicies(x *quota.Index) {
	next := &policies{index: x, units: map[string]bool{}}
	if x != nil {
		for _, p := range x.Set().Policies {
			next.units[p.Unit] = true
			if p.Algorithm == quota.Quota {
				l.startScans()
			}
		}
	}
	l.policies.Store(next)
	for _, s := range l.skipped() {
		slog.Error("skipping a policy that this node cannot apply", "policy", s.ID, "reason", s.Reason, "region", l.Region)
	}
}

// skipped lists the policies and overrides in force that this node does not apply.
func (l *Limiter) skipped() []quota.Skipped {
	index := l.Index()
	if index == nil {
		return nil
	}
	all := slices.Clone(index.Skipped())
	for _, p := range index.Set().Policies {
		if p.Algorithm == quota.Quota && l.quotas.store == nil {
			all = append(all, quota.Skipped{ID: p.ID, Reason: "the store keeps no usage records; implement regional.RecordStore"})
		}
	}
	return all
}

// Index returns the policies in force, or nil.
func (l *Limiter) Index() *quota.Index { return l.policies.Load().index }

// CountsUnit reports whether any policy in force names this unit.
func (l *Limiter) CountsUnit(unit string) bool { return l.policies.Load().units[unit] }

// policy returns a policy by id, or nil when this node does not know it.
func (l *Limiter) policy(id string) *quota.Policy {
	if index := l.Index(); index != nil {
		return index.Set().Policy(id)
	}
	return nil
}

// SetShares sets the region's share of each policy. A policy that is missing has an even share.
func (l *Limiter) SetShares(shares map[string]float64) { l.shares.Store(&shares) }

// Shares returns the shares last set.
func (l *Limiter) Shares() map[string]float64 { return *l.shares.Load() }

// sleep pauses background work. It returns false, early, when the limiter is closed.
func (l *Limiter) sleep(d time.Duration) bool {
	select {
	case <-l.done:
		return false
	case <-time.After(d):
		return true
	}
}

// maxRepairs bounds the best-effort jobs in flight on a node.
const maxRepairs = 10_000

// bestEffort runs a job in the background, or drops it when too many are in flight.
func (l *Limiter) bestEffort(job func()) {
	if l.repairs.Add(1) > maxRepairs {
		l.repairs.Add(-1)
		return
	}
	l.work.Go(func() {
		defer l.repairs.Add(-1)
		job()
	})
}

// parallel runs do for each item concurrently and waits for all of them.
func parallel[T any](items []T, do func(i int, item T)) {
	if len(items) == 0 {
		return
	}
	var wg sync.WaitGroup
	for i := 1; i < len(items); i++ {
		wg.Go(func() { do(i, items[i]) })
	}
	do(0, items[0])
	wg.Wait()
}
