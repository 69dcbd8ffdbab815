package regional

import (
	"context"
	"fmt"
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/memstore"
	"github.com/weirhq/weir/regional/internal/tokens"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
)

// tokenBucket is the algorithm token-bucket.
type tokenBucket struct{}

func isBucket(p *quota.Policy) bool { return algorithmOf(p) == algorithm(tokenBucket{}) }

func (tokenBucket) plan(l *Limiter, c *charge, k *check) {
	e := &c.entry
	if home := k.homeOf(&c.Limit); home != "" {
		l.tokens.PlaceAt(home, &c.Placed, e)
	} else {
		l.tokens.Place(&c.Placed, e)
	}
	if c.Policy.Enforcement == quota.Leased && e.Cost > 0 && e.Cost <= e.Capacity {
		c.route = viaLease
	}
}

func (c *charge) attempt() parts.Attempt {
	return parts.Attempt{Need: c.need, Cost: c.entry.Cost, Charged: c.state == charged, Leased: c.route == viaLease}
}

func (tokenBucket) interpret(l *Limiter, c *charge, r quota.Result) {
	borrows := c.Divided() && l.self.BorrowWait(c.Policy) > 0
	switch {
	case c.source == ByFailure:
		borrows = borrows && c.onFailure == quota.Local && c.Share < 1
	case c.Follows:
		c.remaining, borrows = l.tokens.Homes.Remaining(&c.Placed, c.attempt(), &r, &c.home)
	case borrows:
		c.remaining = l.tokens.Remaining(&c.Placed, c.attempt(), &r)
	}
	if c.state != denied {
		return
	}
	if borrows || c.wait == 0 {
		c.wait = c.refillWait(l)
	}
	if borrows && c.wait != Never {
		c.state = short
	}
}

// refillWait is the time until the bucket holds what the charge needs.
func (c *charge) refillWait(l *Limiter) time.Duration {
	capacity, refill := c.Capacity, c.Refill
	if l.self.BorrowWait(c.Policy) == 0 {
		capacity, refill = c.entry.Capacity, c.entry.Refill
	}
	if c.need > capacity+epsilon {
		return Never
	}
	return max(time.Millisecond, memstore.RefillTime(max(0, c.need-c.remaining)/refill))
}

func (tokenBucket) resolve(ctx context.Context, l *Limiter, c *charge) {
	var b tokens.Borrowed
	atHome := false
	if c.Follows {
		b, c.remaining, atHome = l.tokens.Homes.Borrow(ctx, &c.Placed, c.attempt(), c.remaining, &c.home)
	} else {
		b, c.remaining = l.tokens.Borrow(ctx, &c.Placed, c.attempt(), c.remaining)
	}
	if atHome {
		c.source = ByHome
	} else if b.Granted || c.source != ByFailure {
		c.source = ByBorrowed
	}
	switch {
	case b.Granted:
		c.state = charged
	case b.Exhausted:
		c.wait = max(b.Wait, c.refillWait(l))
	default: // the estimate may still count tokens that could not be reached in time
		c.wait = max(b.Wait, c.refillWait(l), l.self.BorrowWait(c.Policy))
	}
}

func (tokenBucket) undo(ctx context.Context, l *Limiter, c *charge) {
	l.tokens.Undo(ctx, &c.Placed, c.entry.Cost)
}

func (tokenBucket) correction(l *Limiter, c *charge, a *Adjustment) correction {
	return a.ifChanged(c.Policy, func(ctx context.Context, extra float64) (float64, error) {
		return l.tokens.Correct(ctx, &c.Placed, extra)
	})
}

func (tokenBucket) commit(l *Limiter, c *charge) {
	if c.Policy.Scope == quota.Replicated {
		l.tokens.Replicate(&c.Placed, c.entry.Cost)
	}
}

func (tokenBucket) look(ctx context.Context, l *Limiter, c *charge) {
	parts := l.tokens.Look(ctx, &c.Placed)
	var left, available float64
	for _, p := range parts {
		c.parts = append(c.parts, Part{Region: p.Region, Answered: p.Err == nil, Remaining: p.Left})
		left, available = left+p.Left, available+p.Available
	}
	c.source = c.route.source()
	if parts[0].Region != l.Region {
		c.source = ByHome
	}
	if err := parts[0].Err; err != nil {
		if l.lookWithoutStore(ctx, c, err); c.onFailure != quota.Local || len(parts) == 1 {
			return
		}
		left += c.remaining // a local check can still borrow
		available += c.remaining
	}
	c.state, c.remaining = fits, left
	if c.need > 0 && available < c.need-epsilon || c.refillWait(l) == Never {
		c.state, c.remaining = denied, available
		if c.wait = c.refillWait(l); c.wait <= c.entry.MaxWait {
			c.state, c.untilTurn = fits, c.wait
		}
	}
}

func (tokenBucket) reset(ctx context.Context, l *Limiter, c *charge) error {
	if wait := l.lengthOfLine(ctx, c); wait > 0 {
		return fmt.Errorf("callers wait in line for another %s, and a full bucket would hand out their turns again", wait.Round(time.Millisecond))
	}
	if c.Follows {
		return l.tokens.Homes.Reset(ctx, &c.Placed)
	}
	keys := []quota.Entry{{Key: c.Key}}
	for i := range c.Policy.SubBuckets {
		keys = append(keys, quota.Entry{Key: quota.SubKey(c.Key, i)})
	}
	return l.deleteEverywhere(ctx, keys)
}
