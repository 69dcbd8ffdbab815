package corrections

import (
	"context"
	"sync/atomic"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// fixSplit decides what a correction passes on to the overflow quota, by its record net of the held
// sums. own is what those have of the correction itself. It reports false without a fresh record.
func (d *Desk) fixSplit(ctx context.Context, c *report.Correction, own outage.Total) bool {
	key := c.Account.Key
	before := d.known.Sums.Total(key)
	record, fresh := d.holder.Read(ctx, c.Account)
	if !fresh {
		return false
	}

	// The record may lack a return that has left the sums meanwhile. In doubt, the customer keeps their credits.
	left := outage.Total{Units: min(0, before.Units-d.known.Sums.Total(key).Units)}
	net := outage.Net(record, append(d.known.Sums.Of(key), outage.Sum{Total: left.Plus(own.Negated())}))
	c.FixSplit(&net)
	return true
}

// repeatsHeldSplit reports whether any node holds a correction already, if that can have changed its split.
// The repeat would count the first call as usage, and might reach the store before it.
func (d *Desk) repeatsHeldSplit(ctx context.Context, c *report.Correction) bool {
	if len(c.Markers) == 0 || (c.Passed() == 0 && d.known.Sums.Total(c.Account.Key).Overflowed == 0) {
		return false
	}

	look := &report.Correction{Correction: lookFor(&c.Correction)}
	var found atomic.Bool
	found.Store(d.waiting.repeats(look))
	background.Parallel(d.known.Sums.Of(c.Account.Key), func(_ int, sum outage.Sum) {
		if sum.Node == d.self.Node || !d.neighbours.CanCall(sum.Node) {
			return
		}
		_ = d.neighbours.Call(ctx, sum.Node, cluster.PeerTimeout(nil), func(ctx context.Context, h outage.Holder) error {
			repeated, err := h.HoldCorrection(ctx, look)
			found.CompareAndSwap(false, repeated)
			return err
		})
	})
	return found.Load()
}
