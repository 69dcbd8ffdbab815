package regional

import (
	"context"
	"sync"
	"time"

	"github.com/weirhq/weir/quota"
)

// leaseTime is how long a node keeps tokens that it took ahead.
const leaseTime = 100 * time.Millisecond

// A lease holds tokens that this node took from a leased policy's bucket, to decide without
// the store. After each leaseTime it is resized to the demand of that interval.
type lease struct {
	mu      sync.Mutex
	bucket  Bucket
	tokens  float64
	demand  float64 // in this interval, including denied checks
	cost    float64 // of the last check
	left    float64 // in the region's part, as the store last said
	dry     bool    // the store had no more, and is not asked again in this interval
	failure error   // of the last call to the store
	ended   bool
}

// lockLease returns the key's lease, locked.
func (l *Limiter) lockLease(key string) *lease {
	for {
		held, ok := l.leases.Load(key)
		if !ok {
			held, ok = l.leases.LoadOrStore(key, &lease{})
		}
		p, _ := held.(*lease)
		if !ok {
			l.work.Go(func() { l.maintainLease(key, p) })
		}
		if p.mu.Lock(); !p.ended {
			return p
		}
		p.mu.Unlock()
	}
}

// chargeLease decides a charge in memory, and calls the store when the lease is too small.
func (l *Limiter) chargeLease(ctx context.Context, c *charge) {
	cost := c.entry.Cost
	p := l.lockLease(c.Key)
	p.bucket, p.cost = c.bucket(), cost
	p.demand += cost
	if p.tokens < cost-epsilon && !p.dry {
		l.resizeLease(ctx, p, p.demand)
	}
	ok := p.tokens >= cost-epsilon
	if ok {
		p.tokens -= cost
	}
	result, failure := quota.Result{OK: ok, Left: p.tokens + p.left}, p.failure
	p.mu.Unlock()
	if !ok && failure != nil {
		l.fallBack(ctx, []*charge{c}, failure)
		return
	}
	l.recordResults([]*charge{c}, []quota.Result{result}, ByLease)
	if c.state == denied {
		c.wait = max(c.wait, leaseTime) // a dry lease does not see the refill earlier
	}
}

// maintainLease resizes a lease until it is unused, and then returns its tokens.
func (l *Limiter) maintainLease(key string, p *lease) {
	for !p.ended {
		l.sleep(leaseTime) // after Close no check follows, so the second pass ends the lease
		p.mu.Lock()
		if p.ended = p.demand == 0; p.ended {
			l.leases.Delete(key)
		}
		if p.demand > p.cost {
			l.resizeLease(context.Background(), p, p.demand)
		} else { // a single check is no reason to take tokens ahead
			l.shrinkLease(context.Background(), p, 0)
			p.dry = false
		}
		p.demand = 0
		p.mu.Unlock()
	}
}

func (l *Limiter) resizeLease(ctx context.Context, p *lease, want float64) {
	if want < p.tokens {
		l.shrinkLease(ctx, p, want)
		p.dry = false
		return
	}
	level, err := l.Transfer(ctx, Transfer{Bucket: p.bucket, Op: Withdraw, Amount: want - p.tokens})
	p.tokens += level.Moved
	p.failure, p.dry, p.left = err, err != nil || p.tokens < want-epsilon, level.Left
	if err == nil && p.tokens < p.cost-epsilon {
		l.shrinkLease(ctx, p, 0) // too little for a check here, but it may complete a borrowed one
	}
}

// shrinkLease returns the tokens above keep, to other regions if this one has no room.
func (l *Limiter) shrinkLease(ctx context.Context, p *lease, keep float64) {
	deposit := Transfer{Bucket: p.bucket, Op: Deposit, Amount: p.tokens - keep}
	if p.tokens = keep; deposit.Amount < epsilon {
		return
	}
	level, err := l.Transfer(ctx, deposit)
	p.left = level.Left
	if deposit.Amount -= level.Moved; err == nil && deposit.Amount > epsilon {
		l.work.Go(func() { _, _ = l.depositInTurn(context.Background(), deposit, l.lenders(l.policy(deposit.Policy))) })
	}
}

// forget makes the next check call the store again.
func (p *lease) forget(n Notice) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dry = false; n.Reset {
		p.tokens, p.demand = 0, 0
	}
}
