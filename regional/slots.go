package regional

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/stage"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/adjust"
)

// concurrency is the algorithm concurrency.
type concurrency struct{ memberSet }

func (concurrency) kind() adjust.Kind { return adjust.Slots }

// plan gives all slots of a request one holder. A repeat has the holder of the first check.
func (s concurrency) plan(l *Limiter, c *charge, k *check) {
	if k.slotHolder = cmp.Or(k.slotHolder, k.Holder, k.ID); k.slotHolder == "" {
		k.slotHolder = rand.Text()
	}
	s.planMember(l, c, k, k.slotHolder)
	c.keptOnRepeat, c.namedMember = true, k.Holder != "" || k.ID != ""
}

// keepSlots protects the slots of an admitted check from the retries of an earlier Release.
func (l *Limiter) keepSlots(k *check) {
	if k.slotHolder == "" {
		return
	}
	for i := range k.charges {
		if c := &k.charges[i]; c.namedMember && c.entry.Cost > 0 && c.state != denied {
			l.stores.KeepSlot(c.Region, c.entry)
		}
	}
}

// withoutUnreleasable removes the slots of an address check that might never be released. A gateway
// names no holder and sends no release. A look takes none.
func withoutUnreleasable(k *check, limits []quota.Limit) []quota.Limit {
	return slices.DeleteFunc(limits, func(l quota.Limit) bool {
		return stage.IsAddressSlots(l.Key) && !k.Look && k.Holder == ""
	})
}

func (pl *planner) planSlots(attributes map[string]string, holder string) ([]*charge, error) {
	charges, err := pl.planMatching(attributes, holder, time.Now())
	return slices.DeleteFunc(charges, func(c *charge) bool { return c.Policy.Algorithm != quota.Concurrency }), err
}

// Renew keeps a holder's slots for another lease, or takes them again if they have ended.
// It reports false when they went to others. If the store does not answer, the holder keeps them.
func (l *Limiter) Renew(ctx context.Context, attributes map[string]string, holder string) (kept bool, err error) {
	if holder == "" {
		return false, fmt.Errorf("%w: holder: is missing; send the holder from the check's response", quota.ErrInvalid)
	}
	slots, err := l.planner.planSlots(attributes, holder)
	background.Parallel(slots, func(_ int, c *charge) {
		if c.Policy.Shadow { // the holders that it would have denied renew too, so it has no room for a new one
			c.Capacity, c.entry.Capacity = 0, 0
		}
		l.stores.KeepSlot(c.Region, c.entry)
		l.charger.chargePending(ctx, []*charge{c})
		if c.decidedWhole() && (c.state == charged || !c.Policy.Shadow) { // the holder keeps its slot even if memory had no room
			l.whole.Hold(&c.Limit, holder)
		}
	})
	lost := func(c *charge) bool { return c.state == denied && c.source != ByFailure && !c.Policy.Shadow }
	return !slices.ContainsFunc(slots, lost), err
}

// Release returns a holder's slots. After a failure of the store, the node keeps trying for a minute, or for the lease if that is longer.
// The failure is no error for a limit that the nodes keep whole in memory meanwhile.
func (l *Limiter) Release(ctx context.Context, attributes map[string]string, holder string) error {
	slots, err := l.planner.planSlots(attributes, holder)
	errs := make([]error, len(slots))
	background.Parallel(slots, func(i int, c *charge) { errs[i] = l.adjuster.Release(context.WithoutCancel(ctx), c.adjustable()) })
	return cmp.Or(err, cmp.Or(errs...))
}
