package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
)

// The stages that reset.go calls.

func (l *Limiter) ready() (*quota.Index, error)             { return l.planner.ready() }
func (l *Limiter) identify(k *check)                        { l.planner.identify(k) }
func (l *Limiter) planCheck(k *check, limits []quota.Limit) { l.planner.planCheck(k, limits) }

func (l *Limiter) planMatching(attributes map[string]string, holder string, at time.Time) ([]*charge, error) {
	return l.planner.planMatching(attributes, holder, at)
}

func (l *Limiter) removeIn(ctx context.Context, region string, entries ...quota.Entry) error {
	return l.stores.removeIn(ctx, region, entries...)
}
