package regional

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/stores"
)

// A check of a quota that one script does not decide has its marker only at the end. A retry that arrived before
// would find the quota taken by the first check, and be denied or pay from credits. So such a check claims
// its request id, and a retry waits until the claim has ended or the marker is there.

// claimPause is the time between two attempts to get a claim.
const claimPause = 10 * time.Millisecond

// idClaim is what a check with a quota needs to claim its request id.
type idClaim struct {
	// read only reads the marker. slot has room for one check, and ends by itself if its node dies.
	read, slot charge
}

// planClaim returns nil for a check without an enforced quota.
func planClaim(k *check) *idClaim {
	i := slices.IndexFunc(k.enforced, func(c *charge) bool { return c.entry.Quota != nil })
	if i < 0 {
		return nil
	}
	claim := &idClaim{read: *k.marker, slot: *k.marker}
	claim.read.entry.Cost = 0
	claim.slot.entry = quota.Entry{Key: k.marker.entry.Key + "#claim", Capacity: 1, Cost: 1, Window: 4 * cluster.PeerTimeout(k.enforced[i].Policy)}
	return claim
}

// request returns the group that asks for the claim.
func (c *idClaim) request() []*charge {
	if c.slot.entry.Member == "" {
		c.slot.entry.Member = rand.Text()
	}
	c.read.state, c.slot.state = pending, pending
	return []*charge{&c.read, &c.slot}
}

// firstGroups appends what a check asks in its first call to the store. Nothing is charged
// without the claim, except by a script that decides the whole check.
func (k *check) firstGroups(groups [][]*charge) [][]*charge {
	if k.claim != nil && onlyRead(k.marker) {
		return append(groups, k.claim.request())
	}
	return appendGroups(groups, k.enforced, viaStore)
}

// idClaims makes the checks with one request id take turns.
type idClaims struct {
	stores  *stores.Regions
	charger *charger
}

// await waits until no other check with this request id is in flight. It reports false if the caller cannot wait so long.
func (ic *idClaims) await(ctx context.Context, k *check) bool {
	claim := k.claim
	if claim.slot.state == pending {
		if m := k.marker; m.state == denied || m.state == charged && !onlyRead(m) || m.source == ByFailure { // the first call has decided
			return true
		}
		if slices.ContainsFunc(k.enforced, func(c *charge) bool { return c.state == denied && !c.overflows() }) {
			claim.slot.entry.Cost = 0 // it will charge nothing
		}
		ic.charger.chargeStore(ctx, [][]*charge{claim.request()})
	}
	for !k.adoptMarker() && claim.slot.state == denied {
		if !background.Sleep(ctx, claimPause) {
			return false
		}
		ic.charger.chargeStore(ctx, [][]*charge{claim.request()})
	}
	return true
}

// adoptMarker makes the check a repeat if the last read found its marker.
func (k *check) adoptMarker() (found bool) {
	if found = k.claim.read.state == denied; found {
		k.marker.state, k.marker.note = denied, k.claim.read.note
	}
	return found
}

// passedMeanwhile reports whether one script has admitted a retry of a check that holds the claim.
func (ic *idClaims) passedMeanwhile(ctx context.Context, k *check) bool {
	if !k.claim.held() {
		return false
	}
	k.claim.read.state = pending
	ic.charger.chargeStore(ctx, [][]*charge{{&k.claim.read}})
	return k.adoptMarker()
}

func (c *idClaim) held() bool { return c != nil && c.slot.state == charged && c.slot.entry.Cost > 0 }

// end lets a retry of a denied check go on. After an admitted check, retries find its marker.
func (ic *idClaims) end(ctx context.Context, k *check, result outcome) {
	if result == rejected && k.claim.held() {
		slot := k.claim.slot.entry
		ic.charger.work.Await(ctx, func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cluster.PeerTimeout(nil))
			defer cancel()
			_ = ic.stores.Remove(ctx, ic.stores.Self.Region, slot) // it ends by itself
		})
	}
}

// leaveToRetry denies a check whose caller cannot wait for an earlier one with the same id.
func (ic *idClaims) leaveToRetry(ctx context.Context, k *check) {
	ic.charger.undo(ctx, inState(k.enforced, charged), rejected) // a migrating slot takes them one by one
	for _, c := range slices.Concat(k.enforced, k.line) {
		switch {
		case c.state == reserved:
		case c.entry.Quota != nil:
			c.state, c.source, c.wait, c.quota = denied, ByDeadline, quota.DefaultBorrowWait, quotaProgress{}
		default:
			c.state, c.source = fits, ByDeadline
		}
	}
}
