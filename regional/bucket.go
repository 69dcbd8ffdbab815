package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
)

// tokenBucket is the algorithm token-bucket. Its corrections are in bucket_settle.go.
type tokenBucket struct{}

func (c *charge) bucket() Bucket {
	return Bucket{Policy: c.Policy.ID, Key: c.Key, Capacity: c.Capacity, Refill: c.Refill}
}

func (tokenBucket) plan(l *Limiter, c *charge, _ *check) {
	c.placement = l.placeBucket(c.Policy, c.bucket())
	e, share := &c.entry, c.share/float64(c.subBuckets)
	e.Capacity, e.Refill = share*c.Capacity, share*c.Refill
	if c.subBuckets > 1 {
		e.Key = quota.SubKey(c.Key, l.nextSubBucket(c.Key, c.subBuckets))
	} else {
		e.Tracking = c.tracking
	}
	if c.Policy.Enforcement == quota.Leased && e.Cost > 0 && e.Cost <= e.Capacity {
		c.route = viaLease
	}
}

func (tokenBucket) interpret(l *Limiter, c *charge, r *quota.Result) {
	borrows := c.divided() && borrowWait(c.Policy) > 0
	if c.source == ByFailure {
		borrows = borrows && c.onFailure == quota.Local && c.share < 1
	} else if borrows {
		l.estimateRemaining(c, r)
	}
	if c.state != denied {
		return
	}
	if borrows || c.wait == 0 {
		c.wait = c.refillWait()
	}
	if borrows && c.wait != Never {
		c.state = short
	}
}

// refillWait is the time until the bucket holds what the charge needs.
func (c *charge) refillWait() time.Duration {
	capacity, refill := c.Capacity, c.Refill
	if borrowWait(c.Policy) == 0 {
		capacity, refill = c.entry.Capacity, c.entry.Refill
	}
	if c.need > capacity+epsilon {
		return Never
	}
	return max(time.Millisecond, refillTime(max(0, c.need-c.remaining)/refill))
}

// reserve is the level of a bucket that regions do not lend. Unrelated callers share a limit
// without a key, so each region keeps half of its part, or what refills in 30 s if that is less.
func (c *charge) reserve() float64 {
	if len(c.Policy.Key) > 0 {
		return 0
	}
	return min(c.Capacity/2, 30*c.Refill)
}

func (tokenBucket) resolve(ctx context.Context, l *Limiter, c *charge) {
	b := l.borrowFor(ctx, c, c.need)
	if b.Granted || c.source != ByFailure {
		c.source = ByBorrowed
	}
	switch {
	case b.Granted && c.entry.Cost == 0: // the token only proves that something is left
		c.state, c.remaining = charged, max(c.remaining, c.need)
		l.returnTokens(context.WithoutCancel(ctx), c, c.need)
	case b.Granted:
		c.state, c.remaining = charged, c.remaining-c.entry.Cost
		if estimate := l.countSpent(c.bucket(), &c.placement, c.entry.Cost); estimate.Known {
			c.remaining = estimate.Total
			l.rebalanceIfLow(c, 0, estimate.Total)
		}
	case b.Exhausted:
		l.checkEstimate(c.bucket(), &c.placement, max(0, c.remaining-c.reserve()-b.Others))
		c.remaining = b.Others
		c.wait = max(b.Wait, c.refillWait())
	default: // the estimate may still count tokens that could not be reached in time
		c.wait = max(b.Wait, c.refillWait(), borrowWait(c.Policy))
	}
}

func (tokenBucket) undo(ctx context.Context, l *Limiter, c *charge) {
	l.countSpent(c.bucket(), &c.placement, -c.entry.Cost)
	l.returnTokens(ctx, c, c.entry.Cost)
}

func (l *Limiter) returnTokens(ctx context.Context, c *charge, tokens float64) {
	deposit := Transfer{Bucket: c.bucket(), Op: Deposit, Amount: tokens, UseLocal: c.onFailure == quota.Local}
	_, _ = l.depositInTurn(ctx, deposit, l.holders(c)) // lost tokens refill
}

func (tokenBucket) commit(l *Limiter, c *charge) {
	if c.Policy.Scope == quota.Replicated {
		l.replicate(c.bucket(), c.entry.Cost)
	}
}

func (tokenBucket) look(ctx context.Context, l *Limiter, c *charge) {
	parts := l.surveyAtRest(ctx, c.bucket(), l.reachable(c))
	available := parts[0].Left
	for i, r := range parts {
		c.parts = append(c.parts, Part{Region: r.region, Answered: r.err == nil, Remaining: r.Left})
		if i > 0 {
			available += r.Left - max(0, min(r.Left, r.Share*c.reserve()))
		}
	}
	c.source = c.route.source()
	if err := parts[0].err; err != nil {
		if l.lookWithoutStore(ctx, c, err); c.onFailure != quota.Local || len(parts) == 1 {
			return
		}
		parts[0].Left = c.remaining // a local check can still borrow
		available += c.remaining
	}
	c.state, c.remaining = fits, parts.sum().Left
	if c.need > 0 && available < c.need-epsilon || c.refillWait() == Never {
		c.state, c.remaining = denied, available
		c.wait = c.refillWait()
	}
}

// surveyAtRest surveys a bucket, and once more if its estimate suggests that tokens were in transit.
func (l *Limiter) surveyAtRest(ctx context.Context, b Bucket, regions []string) levels {
	began := time.Now()
	parts := l.survey(ctx, b, regions)
	if excess, ok := parts.estimateExcess(); !ok || excess < 0.5 {
		return parts
	}
	select {
	case <-ctx.Done():
		return parts
	case <-time.After(time.Since(began) + 2*holdSurplus):
	}
	if again := l.survey(ctx, b, regions); len(again.answered()) == len(again) {
		return again
	}
	return parts
}

func (tokenBucket) reset(ctx context.Context, l *Limiter, c *charge) error {
	keys := []quota.Entry{{Key: c.Key}}
	for i := range c.Policy.SubBuckets {
		keys = append(keys, quota.Entry{Key: quota.SubKey(c.Key, i)})
	}
	return l.deleteEverywhere(ctx, keys)
}
