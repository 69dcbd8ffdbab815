package parts

import (
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// While regions are silent, the parts of the others refill faster, so that together they refill at
// the limit's rate. Their capacity stays, so a takeover hands out no burst.
// The rate rises gradually, so that a side gets at most what the silent regions refilled meanwhile.
// A key written in that time expires early, which can give as much again. See docs/design/buckets.md.

// reassignAfter is how long a coordinator waits, by default, before it gives a lost region's share away.
const reassignAfter = time.Minute

// Heartbeat returns what this node tells the other regions.
func (k *Keeper) Heartbeat(withShares bool) cluster.Heartbeat {
	h := k.ownShares()
	h.Hears = k.self.Hears()
	if !withShares {
		h.Shares = nil
	}
	return h
}

// ownShares returns the shares in force. A retired region has none, whatever it was last told.
func (k *Keeper) ownShares() cluster.Heartbeat {
	if k.self.Leaving() {
		return cluster.Heartbeat{}
	}
	return cluster.Heartbeat{Shares: k.Shares(), EvenShare: 1 / float64(len(k.self.Active()))}
}

func shareOf(h cluster.Heartbeat, policy string) float64 {
	if share, ok := h.Shares[policy]; ok {
		return share
	}
	return h.EvenShare
}

// takeOver returns this region's share of a bucket while regions are silent, and the share of the refill that it takes over.
func takeOver(side *cluster.Side, p *quota.Policy, b Bucket, own float64) (share, takenOver float64) {
	held := own
	for _, other := range side.Others {
		held += shareOf(other, b.Policy)
	}
	closed := p == nil || p.OnStoreFailure == quota.Closed
	silence := time.Since(side.Since)
	missed := silence.Seconds() * b.Refill / b.Capacity // the limit's refill during the silence, in capacities

	// A region that is new, or has just come back, holds next to nothing and lives on borrowed tokens.
	// Without lenders it takes an even share, like a region that held one when it was cut off.
	reachable := float64(1 + len(side.Others))
	even := 1 / (reachable + float64(len(side.Silent)))
	waitedEnough := !side.Met || silence >= reassignAfter || (!closed && missed >= even*reachable)
	if held < even/2-epsilon && waitedEnough {
		own, held = even, even*reachable
	}
	if closed || own == 0 || held >= 1 {
		return own, 0
	}
	// A store applies a new rate to all the time since a key's last write. The takeover therefore
	// grows with the silence, so that this gives a key no more than the silent regions have refilled.
	lost := (1 - held) * min(1, missed/held)
	return own, own/(1-lost) - own
}
