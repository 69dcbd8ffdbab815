package adjust

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/records/corrections"
)

// Meter is a quota that a check has met, with the overflow quota that takes what does not fit it.
type Meter struct {
	Quota *Limit
	// Overflow is nil if there is no overflow quota.
	Overflow *Limit
	// Applied may be nil.
	Applied Applied

	// The other fields come from the check's receipt, and are zero without one.

	// Overflowed says that the overflow quota paid for the check.
	Overflowed bool
	// Unrecorded says that the check's usage was never recorded, so none can be given back.
	Unrecorded bool
	// Region has recorded the check's usage.
	Region string
	Origin quota.Origin
}

// Payer returns the quota that paid for the check.
func (m *Meter) Payer() *Limit {
	if m.Overflowed {
		return m.Overflow
	}
	return m.Quota
}

// checkPeriods refuses the correction of a period whose usage is final. If that concerns only an
// overflow quota that the check did not use, it drops the overflow quota instead.
func (m *Meter) checkPeriods(r *Request) error {
	if err := stillOpen(m.Quota, r); err != nil {
		return err
	}
	if m.Overflow == nil {
		return nil
	}

	if err := stillOpen(m.Overflow, r); err != nil {
		if m.Overflowed {
			return err
		}
		m.Overflow = nil
	}
	return nil
}

func stillOpen(l *Limit, r *Request) error {
	account := &l.Entry.Quota.Account
	at, expires := account.Expires()
	if !expires || !time.Now().After(at) {
		return nil
	}

	field := "checked_at_ms"
	if r.Receipt != "" {
		field = "receipt"
	}
	return fmt.Errorf("%w: %s: period %s of policy %s became final at %s; omit the field to correct the current period",
		quota.ErrInvalid, field, account.Period, l.Policy.ID, at.UTC().Format(time.RFC3339))
}

// finishMeter is correctMeter, and has a ticket's call remembered also if the correction stores no marker for it.
func (a *Adjuster) finishMeter(ctx context.Context, m *Meter, r *Request) ([]Result, error) {
	if r.quotaExtra(m.Quota.Policy) == 0 {
		return []Result{{Policy: m.Quota.Policy, Repeated: r.hasTicket() && a.rememberTicket(ctx, m.Quota, r)}}, nil
	}

	results, err := a.correctMeter(ctx, m, r)
	m.Applied.tell(m, results)

	// The first call may have been the proxy's, which is forgotten sooner. One that is held must not meet this marker.
	isStoredRepeat := !slices.ContainsFunc(results, func(result Result) bool { return !result.Repeated || result.Held })
	if err == nil && r.hasTicket() && len(results) > 0 && isStoredRepeat {
		a.rememberTicket(ctx, m.Quota, r)
	}
	return results, err
}

// correctMeter corrects a quota, and then its overflow quota by the units that the first passed on.
// The node holds a correction whose store is down.
func (a *Adjuster) correctMeter(ctx context.Context, m *Meter, r *Request) ([]Result, error) {
	if m.Unrecorded && r.quotaExtra(m.Quota.Policy) < 0 {
		return []Result{{Policy: m.Payer().Policy}}, nil
	}

	planned := planMeter(m, r)
	first, err := a.Desk.Submit(ctx, planned)

	results := []Result{resultOf(m.Quota, first)}
	next := planned.Next(first.Corrected)
	if next == nil {
		return results, err
	}
	if first.Held { // the held correction includes the units for the overflow quota
		results = append(results, Result{Policy: m.Overflow.Policy, Extra: float64(first.Overflow), Held: true})
		return slices.DeleteFunc(results, func(result Result) bool { return result.Extra == 0 }), nil
	}

	second, err := a.Desk.Submit(ctx, next)
	if err != nil && r.ID == "" {
		err = cluster.PartlyApplied(err)
	}
	return append(results, resultOf(m.Overflow, second)), err
}

func resultOf(l *Limit, o corrections.Outcome) Result {
	return Result{Policy: l.Policy, Extra: float64(o.Applied), Repeated: o.Repeated, Held: o.Held}
}

func planMeter(m *Meter, r *Request) *report.Correction {
	c := &report.Correction{Correction: newCorrection(m.Quota, r, r.quotaExtra(m.Quota.Policy)), AppliedIn: m.Region}
	c.Origin = m.Origin

	settled := r.Ending != nil && r.Ending.FollowsSettlement(m.Quota.Policy)
	switch returnsByReceipt := c.Units < 0 && r.Receipt != "" && !settled; {
	case returnsByReceipt && m.Overflowed:
		c.Overflow = quota.OverflowAll
	case !returnsByReceipt && m.Overflow != nil && (c.Units < 0 || !c.Account.Unlimited):
		c.Overflow = quota.OverflowAsNeeded
	}
	if m.Overflow != nil {
		c.Rest = new(newCorrection(m.Overflow, r, 0))
		if m.Overflowed || c.Units > 0 {
			c.Rest.Origin = m.Origin
		}
	}
	return c
}

func newCorrection(l *Limit, r *Request, units int64) quota.Correction {
	q := l.Entry.Quota
	c := quota.Correction{Account: q.Account, Terms: q.Terms, Units: units, CheckedAt: r.CheckedAt}
	if r.ID != "" {
		c.Markers = r.quotaMarkers(l)
	}
	return c
}
