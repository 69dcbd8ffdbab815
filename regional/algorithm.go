package regional

import (
	"context"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/adjust"
)

// counter is anything that a check charges: a limit, or the marker of its request id.
type counter interface {
	// interpret refines a charge from the result of its store. It may turn denied into
	// short or uncertain if the counter is a resolver.
	interpret(l *Limiter, c *charge, r quota.Result)
	// undo returns the cost of a charge whose request does not pass.
	undo(ctx context.Context, l *Limiter, c *charge)
}

// resolver is a counter that may need other regions to decide.
type resolver interface {
	// resolve leaves a short or uncertain charge charged or denied, or once pending.
	resolve(ctx context.Context, l *Limiter, c *charge)
}

// committer is a counter with work to start once a charge is final.
type committer interface {
	commit(l *Limiter, c *charge)
}

var (
	_ resolver  = tokenBucket{}
	_ resolver  = calendarQuota{}
	_ committer = tokenBucket{}
)

// algorithm is one way to count a policy's requests.
type algorithm interface {
	counter
	// plan sets the placement and completes the entry of a charge.
	plan(l *Limiter, c *charge, k *check)
	// look decides a charge from the state of all regions and takes nothing.
	look(ctx context.Context, l *Limiter, c *charge)
	// kind tells package adjust how to correct and reset the limit.
	kind() adjust.Kind
}

func algorithmOf(p *quota.Policy) algorithm {
	switch p.Algorithm {
	case quota.SlidingLog:
		return slidingLog{}
	case quota.Concurrency:
		return concurrency{}
	case quota.Quota:
		return calendarQuota{}
	default:
		return tokenBucket{}
	}
}

// algorithms calls the counter of a charge. A counter may use any part of the limiter, which its callers need not know.
type algorithms struct{ l *Limiter }

func (a algorithms) plan(c *charge, k *check)            { algorithmOf(c.Policy).plan(a.l, c, k) }
func (a algorithms) interpret(c *charge, r quota.Result) { c.counter.interpret(a.l, c, r) }
func (a algorithms) undo(ctx context.Context, c *charge) { c.counter.undo(ctx, a.l, c) }
