package regional

import (
	"context"

	"github.com/weirhq/weir/quota"
)

// requestMarker recognises a repeated check: it is a bucket per request id that admits once a minute.
type requestMarker struct{}

// planMarker places the marker in the slot of the first charge. If one script decides all charges,
// it also takes the marker. Otherwise the marker is only read at first and taken last, so that
// no repeat passes on the marker of a check that is then denied.
func (l *Limiter) planMarker(charges []*charge, id string) *charge {
	beside := charges[0]
	c := &charge{plan: plan{counter: requestMarker{}, entry: quota.RequestEntry(beside.Key, id), need: 1, onFailure: quota.Open}}
	for _, other := range charges {
		if other.route == viaLease || other.Region != beside.Region || other.need > other.entry.Cost || quota.Slot(other.entry.Key) != quota.Slot(beside.Key) {
			c.entry.Cost = 0
		}
	}
	if c.Region = beside.Region; c.Region != l.Region {
		c.route = viaHome
	}
	return c
}

func (requestMarker) interpret(*Limiter, *charge, quota.Result) {}

func (requestMarker) undo(ctx context.Context, l *Limiter, c *charge) {
	_ = l.removeIn(ctx, c.Region, c.entry) // at worst one repeat passes
}

// onlyRead reports whether there is a marker that has yet to be taken.
func onlyRead(marker *charge) bool { return marker != nil && marker.entry.Cost == 0 }
