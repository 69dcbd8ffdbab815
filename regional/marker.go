package regional

import (
	"context"

	"github.com/weirhq/weir/quota"
)

// requestMarker recognises a repeated check: it is a bucket per request id that admits once a minute.
type requestMarker struct{}

// planMarker places the marker in the slot of another charge, so that it needs no call of its own.
func (l *Limiter) planMarker(beside *charge, id string) *charge {
	c := &charge{plan: plan{counter: requestMarker{}, entry: quota.RequestEntry(beside.Key, id), onFailure: quota.Open}}
	if c.region = beside.region; c.region != l.Region {
		c.route = viaHome
	}
	return c
}

func (requestMarker) interpret(*Limiter, *charge, *quota.Result) {}

func (requestMarker) undo(ctx context.Context, l *Limiter, c *charge) {
	_ = l.removeIn(ctx, c.region, c.entry) // at worst one repeat passes
}
