package regional

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/receipt"
)

// CorrectQuota applies a correction to this region's copy of a record, once per marker.
func (l *Limiter) CorrectQuota(ctx context.Context, c quota.Correction) (quota.Corrected, error) {
	defer l.floods.Forget(c.Account.Key)
	return l.records.Corrector.Correct(ctx, c)
}

// quotaTarget is a meter that an adjustment corrects.
type quotaTarget struct {
	charge *charge
	// overflow is the charge of its overflow quota, or nil. overflowed says that the check went there.
	overflow   *charge
	overflowed bool
	// region holds the check's charge. It is empty without a receipt, or when that region is gone.
	region string
	origin quota.Origin
}

// quotaSteps returns the corrections of the quotas in a receipt, or without one of those that match.
func (cs *corrections) quotaSteps(k *check, a *Adjustment, r *receipt.Receipt) (steps []step, err error) {
	var targets []quotaTarget
	for i := range r.Entries {
		t, err := cs.planner.followReceipt(k, &r.Entries[i])
		if err != nil {
			return nil, err
		}
		targets = append(targets, t)
	}
	for _, c := range k.applicable() {
		if c.entry.Quota != nil && a.Receipt == "" {
			targets = append(targets, quotaTarget{charge: c, overflow: c.overflow})
		}
	}
	for _, t := range targets {
		if err := stillOpen(t.charge, a); err != nil {
			return nil, err
		}
		if t.overflow != nil {
			if err := stillOpen(t.overflow, a); err != nil && t.overflowed {
				return nil, err
			} else if err != nil {
				t.overflow = nil
			}
		}
		if a.extra(t.charge.Policy) != 0 {
			steps = append(steps, step{t.charge, func(ctx context.Context) ([]Correction, error) { return cs.correctQuota(ctx, &t, a) }})
		}
	}
	return steps, nil
}

func stillOpen(c *charge, a *Adjustment) error {
	account := &c.entry.Quota.Account
	at, expires := account.Expires()
	if !expires || !time.Now().After(at) {
		return nil
	}
	field := "checked_at_ms"
	if a.Receipt != "" {
		field = "receipt"
	}
	return fmt.Errorf("%w: %s: period %s of policy %s became final at %s; omit the field to correct the current period",
		quota.ErrInvalid, field, account.Period, c.Policy.ID, at.UTC().Format(time.RFC3339))
}

// correctQuota corrects a quota, and then its overflow quota by the units that the first passed on.
func (cs *corrections) correctQuota(ctx context.Context, t *quotaTarget, a *Adjustment) ([]Correction, error) {
	correction := newCorrection(t.charge, a, a.extra(t.charge.Policy))
	if correction.Origin = t.origin; t.overflow != nil && (correction.Units < 0 || !correction.Account.Unlimited) {
		correction.Overflow = quota.OverflowAsNeeded
	}
	if correction.Units < 0 && a.Receipt != "" {
		if correction.Overflow = quota.OverflowNone; t.overflowed {
			correction.Overflow = quota.OverflowAll
		}
	}
	region := cs.correctingRegion(t, &correction)
	first, err := cs.correctIn(ctx, region, correction)
	if errors.Is(err, errors.ErrUnsupported) {
		return cs.correctHere(ctx, t, a)
	}
	results := []Correction{{Policy: t.charge.Policy, Extra: float64(first.Applied), Repeated: first.Repeated}}
	if err != nil || first.Overflow == 0 || t.overflow == nil {
		return results, err
	}
	correction = newCorrection(t.overflow, a, first.Overflow)
	correction.Origin = t.origin
	if !t.overflowed && first.Overflow < 0 {
		correction.Origin = quota.OriginUnknown
	}
	second, err := cs.correctIn(ctx, region, correction)
	if err != nil && a.ID == "" {
		err = cluster.PartlyApplied(err)
	}
	return append(results, Correction{Policy: t.overflow.Policy, Extra: float64(second.Applied), Repeated: second.Repeated}), err
}

func newCorrection(c *charge, a *Adjustment, units int64) quota.Correction {
	q := c.entry.Quota
	correction := quota.Correction{Account: q.Account, Terms: q.Terms, Units: units, CheckedAt: a.CheckedAt}
	if a.ID == "" {
		return correction
	}
	correction.Markers = []string{a.markerKey(c.Key)}
	// Without a time, the first call of a repeat may have gone to the period before.
	if start := q.Account.Start; a.CheckedAt.IsZero() && !start.IsZero() && time.Since(start) < quota.CorrectionMemory {
		correction.Markers = append(correction.Markers, a.markerKey(meterKey(c)+c.PeriodAt(start.Add(-time.Second)).Label))
	}
	return correction
}

// correctingRegion returns the same region for every repeat: that of the receipt, or the one that the key selects.
func (cs *corrections) correctingRegion(t *quotaTarget, c *quota.Correction) string {
	switch {
	case t.region != "":
		return t.region
	case c.Units > 0 && len(c.Markers) == 0 && c.Overflow == quota.OverflowNone: // needs no order
		return cs.self.Region
	}
	return cluster.Pick(cs.self.Active(), quota.Slot(c.Account.Key))
}

// correctIn applies a correction in one region, and copies its marker to the others, to outlast that region.
// With a marker, any failure can be retried.
func (cs *corrections) correctIn(ctx context.Context, region string, c quota.Correction) (result quota.Corrected, err error) {
	timeout := cluster.PeerTimeout(cs.self.Policy(c.Account.Policy))
	calling, cancel := context.WithTimeout(ctx, 5*timeout) // two syncs, a read of the ledger, and the way there
	defer cancel()
	if region == cs.self.Region {
		result, err = cs.records.Corrector.Correct(calling, c)
	} else {
		result, err = cs.remote.CorrectQuota(calling, region, c)
		if err == nil && !result.Repeated && c.Origin == quota.OriginUnknown { // a receipt would name the region of the check
			cs.records.Decider.Asked(ctx, c.Account, result.Applied)
		}
	}
	if len(c.Markers) == 0 {
		return result, err
	}
	if err != nil {
		return result, retriableError{err}
	}
	marker := quota.Entry{Key: c.Markers[0], Capacity: 1, Window: quota.CorrectionMemory, Cost: 1, Member: result.Member()}
	copyMarker := func() {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		others := slices.DeleteFunc(slices.Clone(cs.peers.get().Regions()), func(r string) bool { return r == region })
		background.Parallel(others, func(_ int, other string) { _, _ = cs.stores.takeIn(ctx, other, marker) })
	}
	if c.Origin == quota.OriginHere {
		cs.work.TryGo(copyMarker)
	} else {
		copyMarker() // an older node that receives the repeat looks for it in every region
	}
	return result, nil
}

// correctHere corrects this region's copy, for stores, peers and older nodes that lack CorrectQuota.
func (cs *corrections) correctHere(ctx context.Context, t *quotaTarget, a *Adjustment) ([]Correction, error) {
	c := t.charge
	if t.overflowed {
		c = t.overflow
	}
	return cs.correctOnce(ctx, c, a, "", func(ctx context.Context) (float64, error) {
		result, err := cs.records.Corrector.CorrectWithoutMarker(ctx, quota.Correction{Account: c.entry.Quota.Account, Units: a.extra(c.Policy)})
		return float64(result.Applied), err
	})
}
