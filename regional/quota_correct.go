package regional

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/receipt"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/records/corrections"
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

// paid returns the quota that took the check.
func (t *quotaTarget) paid() *charge {
	if t.overflowed {
		return t.overflow
	}
	return t.charge
}

// returnNothing is the step for a check whose usage was never recorded.
func (t *quotaTarget) returnNothing(context.Context) ([]Correction, error) {
	return []Correction{{Policy: t.paid().Policy}}, nil
}

// quotaSteps returns the corrections of the quotas in a receipt, or without one of those that match.
func (cs *adjustments) quotaSteps(k *check, a *Adjustment, r *receipt.Receipt) (steps []step, err error) {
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
		if a.extra(t.charge.Policy) < 0 && slices.Contains(r.Uncharged, receipt.Digest(t.paid().Key)) {
			steps = append(steps, step{t.charge, t.returnNothing})
		} else if a.extra(t.charge.Policy) != 0 {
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
func (cs *adjustments) correctQuota(ctx context.Context, t *quotaTarget, a *Adjustment) ([]Correction, error) {
	planned := cs.planQuota(t, a)
	first, err := cs.records.Desk.Submit(ctx, planned)
	if errors.Is(err, errors.ErrUnsupported) {
		return cs.correctHere(ctx, t, a)
	}

	results := []Correction{correctionOf(t.charge, first)}
	next := planned.Next(first.Corrected)
	if next == nil {
		return results, err
	}
	if first.Held { // together with the rest
		results = append(results, Correction{Policy: t.overflow.Policy, Extra: float64(first.Overflow), Held: true})
		return slices.DeleteFunc(results, func(c Correction) bool { return c.Extra == 0 }), nil
	}

	second, err := cs.records.Desk.Submit(ctx, next)
	if err != nil && a.ID == "" {
		err = cluster.PartlyApplied(err)
	}
	return append(results, correctionOf(t.overflow, second)), err
}

func correctionOf(c *charge, o corrections.Outcome) Correction {
	return Correction{Policy: c.Policy, Extra: float64(o.Applied), Repeated: o.Repeated, Held: o.Held}
}

func (cs *adjustments) planQuota(t *quotaTarget, a *Adjustment) *report.Correction {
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
func (cs *adjustments) correctingRegion(t *quotaTarget, c *quota.Correction) string {
	switch {
	case t.region != "":
		return t.region
	case c.Units > 0 && len(c.Markers) == 0 && c.Overflow == quota.OverflowNone: // needs no order
		return cs.self.Region
	}
	return cluster.Pick(cs.self.Active(), quota.Slot(c.Account.Key))
}

// correctHere corrects this region's copy, for stores, peers and older nodes that lack CorrectQuota.
func (cs *adjustments) correctHere(ctx context.Context, t *quotaTarget, a *Adjustment) ([]Correction, error) {
	c := t.paid()
	return cs.correctOnce(ctx, c, a, "", func(ctx context.Context) (float64, error) {
		result, err := cs.records.Corrector.CorrectWithoutMarker(ctx, quota.Correction{Account: c.entry.Quota.Account, Units: a.extra(c.Policy)})
		return float64(result.Applied), err
	})
}
