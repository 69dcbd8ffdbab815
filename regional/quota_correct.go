package regional

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/receipt"
	"github.com/weirhq/weir/regional/internal/records"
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

// correctQuota corrects a quota, and then its overflow quota by the units that the first passed on. The node holds what fails.
func (cs *corrections) correctQuota(ctx context.Context, t *quotaTarget, a *Adjustment) ([]Correction, error) {
	planned := cs.planQuota(t, a)
	first, next, err := cs.applyOrHold(ctx, t.charge.Policy, planned)
	if errors.Is(err, errors.ErrUnsupported) {
		return cs.correctHere(ctx, t, a)
	}
	if planned.Overflows {
		first.Policy = t.overflow.Policy
	}
	if next == nil {
		return []Correction{first}, err
	}
	second, _, err := cs.applyOrHold(ctx, t.overflow.Policy, next)
	if err != nil && a.ID == "" {
		err = cluster.PartlyApplied(err)
	}
	return []Correction{first, second}, err
}

func (cs *corrections) planQuota(t *quotaTarget, a *Adjustment) *report.Correction {
	c := &report.Correction{Correction: newCorrection(t.charge, a, a.extra(t.charge.Policy))}
	c.Origin = t.origin
	switch returnsByReceipt := c.Units < 0 && a.Receipt != ""; {
	case returnsByReceipt && t.overflowed:
		c.Overflow = quota.OverflowAll
	case !returnsByReceipt && t.overflow != nil && (c.Units < 0 || !c.Account.Unlimited):
		c.Overflow = quota.OverflowAsNeeded
	}
	if t.overflow != nil {
		c.Rest = new(newCorrection(t.overflow, a, 0))
		if t.overflowed || c.Units > 0 {
			c.Rest.Origin = t.origin
		}
	}
	c.AppliedIn = cs.correctingRegion(t, &c.Correction)
	return c
}

// applyOrHold also returns the correction of the overflow quota, if one is due now.
func (cs *corrections) applyOrHold(ctx context.Context, p *quota.Policy, c *report.Correction) (Correction, *report.Correction, error) {
	c.Wanted.Uncut = cs.records.Postponed.Units(c.Account.Key) > 0 // it may return what a held one has yet to charge
	result, err := cs.correctIn(ctx, c.AppliedIn, c.Correction)
	if err == nil {
		return Correction{Policy: p, Extra: float64(result.Applied), Repeated: result.Repeated}, c.Next(result), nil
	}
	if errors.Is(err, errors.ErrUnsupported) || !records.CanWait(c, err) {
		return Correction{Policy: p}, nil, err
	}
	switch repeated, held := cs.records.Postponed.Hold(ctx, c, err); {
	case !held:
		return Correction{Policy: p}, nil, err
	case repeated:
		return Correction{Policy: p, Repeated: true, Held: true}, nil, nil
	}
	return Correction{Policy: p, Extra: float64(c.Units), Held: true}, nil, nil
}

// applyHeld applies a held correction in its region, or in the one that a retry would now reach.
func (l *Limiter) applyHeld(ctx context.Context, region string, c quota.Correction) (quota.Corrected, error) {
	if l.Index() == nil { // the node is still starting
		return quota.Corrected{}, cluster.NotApplied(errNoPolicies)
	}
	if !slices.Contains(l.self.Regions(), region) {
		region = cluster.Pick(l.self.Active(), quota.Slot(c.Account.Key))
		if c.Origin == quota.OriginHere {
			c.Origin = quota.OriginUnknown
		}
	}
	return l.corrections.correctIn(ctx, region, c)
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
			cs.records.Decider.Asked(c.Account, result.Applied)
		}
	}
	if len(c.Markers) == 0 || c.Units == 0 {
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
