package regional

import (
	"context"

	"github.com/weirhq/weir/regional/internal/cluster"
)

// undo returns what a rejected or repeated request took, and leaves every charge as fits,
// overflowed or denied. A cost that cannot be returned is lost until it refills, never granted twice.
func (ch *charger) undo(ctx context.Context, charges []*charge, why outcome) {
	for _, c := range charges {
		if c.state == charged && c.entry.Cost > 0 && (why == rejected || !c.keptOnRepeat) {
			if why == repeated && c.source == ByStore { // or the caller's next check could overtake the return, and be denied
				ch.undoNow(ctx, c)
			} else {
				ch.undoCharge(ctx, *c)
			}
			if c.source != ByFailure || c.whole || c.quota.held != nil {
				c.remaining += c.entry.Cost
			}
		}
		// The other regions are not asked for a short charge; its estimate has to do.
		switch {
		case why == rejected && (c.state == denied || c.state == short && c.remaining < c.need-epsilon):
			c.deny()
		case why == rejected && c.state == overflowed: // stays, for denyWithOverflows
		default:
			c.spare()
		}
	}
}

// undoCharge works on a copy, because the answer goes out meanwhile.
func (ch *charger) undoCharge(ctx context.Context, c charge) {
	if c.quota.leased != nil { // its conclusion returns it
		return
	}
	if c.source == ByFailure && c.quota.held == nil {
		ch.undoLocal(ctx, &c)
		return
	}
	if c.isMarker() || c.quota.held != nil || ch.simulated {
		ch.undoNow(ctx, &c) // or a retry would find the marker and pass, and a simulation would depend on chance
	} else {
		ch.work.Go(func() { ch.undoNow(ctx, &c) })
	}
}

func (ch *charger) undoNow(ctx context.Context, c *charge) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cluster.PeerTimeout(c.Policy))
	defer cancel()
	ch.algorithms.undo(ctx, c)
	ch.floods.Return(c.Key, c.entry.Cost)
}
