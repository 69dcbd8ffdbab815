package regional

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// adjustmentMemory is how long the id of a Settle or Refund is recognised.
const adjustmentMemory = 10 * time.Minute

// Adjustment is a Settle or a Refund.
type Adjustment struct {
	// Attributes of the check.
	Attributes map[string]string
	// Extra is the true cost minus what the check took, for policies without a unit. Negative gives back.
	Extra int64
	// Extras is the same by unit.
	Extras map[string]int64
	// Refund says that the request does not count at all, which also frees its entry in sliding logs.
	Refund bool
	// ID recognises a repeat of this adjustment, in any region. Empty never does.
	ID string
	// CheckedAt selects the period of quotas. Zero is the current one.
	CheckedAt time.Time
}

// Correction is the effect of an Adjustment on one limit.
type Correction struct {
	Policy *quota.Policy
	// Extra units charged; negative for units given back.
	Extra float64
	// Repeated says that the id was seen before, and nothing changed.
	Repeated bool
}

// correction changes one limit and returns the extra units charged. Its error
// wraps quota.ErrNotApplied only if the limit is certainly unchanged.
type correction func(ctx context.Context) (extra float64, err error)

// ifChanged binds apply to the adjustment's amount for a policy. It returns nil if that is 0.
func (a *Adjustment) ifChanged(p *quota.Policy, apply func(ctx context.Context, extra float64) (float64, error)) correction {
	extra := a.Extra
	if p.Unit != "" {
		extra = a.Extras[p.Unit]
	}
	if extra == 0 {
		return nil
	}
	return func(ctx context.Context) (float64, error) { return apply(ctx, float64(extra)) }
}

// Settle is Adjust for policies without a unit: more is the true cost minus the estimate.
func (l *Limiter) Settle(ctx context.Context, attributes map[string]string, more int64) error {
	_, err := l.Adjust(ctx, Adjustment{Attributes: attributes, Extra: more})
	return err
}

// Adjust corrects what a check took, into debt if need be. Invalid input changes nothing. After
// any other error some limits may be corrected; a repeat with the same ID corrects only the others.
func (l *Limiter) Adjust(ctx context.Context, a Adjustment) ([]Correction, error) {
	if a.CheckedAt.IsZero() {
		a.CheckedAt = time.Now()
	}
	matching, err := l.planMatching(a.Attributes, "", a.CheckedAt)
	if err != nil {
		return nil, err
	}
	var charges []*charge
	var steps []correction
	for _, c := range matching {
		step, err := algorithmOf(c.Policy).correction(l, c, &a)
		if err != nil {
			return nil, err
		}
		if step != nil {
			charges, steps = append(charges, c), append(steps, step)
		}
	}
	ctx = context.WithoutCancel(ctx) // stopping halfway would lose tokens; every call has its own timeout
	results, errs := make([]Correction, len(charges)), make([]error, len(charges))
	background.Parallel(charges, func(i int, c *charge) {
		if results[i], errs[i] = l.correctOnce(ctx, c, &a, steps[i]); errs[i] != nil {
			advice := "the correction may have been applied, and a retry with the same request_id will not apply it again"
			if errors.Is(errs[i], quota.ErrNotApplied) {
				advice = "retry with the same request_id"
			}
			errs[i] = fmt.Errorf("%w: policy %s: %s; %s", quota.ErrUnavailable, c.Policy.ID, errs[i].Error(), advice)
		}
	})
	return results, errors.Join(errs...)
}

// correctOnce applies a correction unless its id was seen before.
func (l *Limiter) correctOnce(ctx context.Context, c *charge, a *Adjustment, apply correction) (result Correction, err error) {
	result.Policy = c.Policy
	if a.ID == "" {
		result.Extra, err = apply(ctx)
		return result, err
	}
	id := fmt.Sprintf("%s %t %s", c.Key, a.Refund, a.ID)
	marker := quota.Entry{Key: quota.RequestEntry(c.Key, id).Key + "#adjusted", Capacity: 1, Window: adjustmentMemory, Cost: 1, Member: rand.Text()}
	regions := l.Peers.Regions()
	if c.Policy.Scope == quota.Regional {
		regions = []string{l.Region}
	}
	if result.Repeated, err = l.placeMarker(ctx, marker, regions, cluster.PeerTimeout(c.Policy)); err == nil && !result.Repeated {
		result.Extra, err = apply(ctx)
	}
	if errors.Is(err, quota.ErrNotApplied) {
		background.Parallel(regions, func(_ int, region string) { l.removeMarker(ctx, region, marker) })
	}
	return result, err
}

// removeMarker frees the id of an adjustment that was not applied. The store that failed the
// adjustment may fail this too, so it is tried again for a while.
func (l *Limiter) removeMarker(ctx context.Context, region string, marker quota.Entry) {
	removed := func() bool {
		ctx, cancel := context.WithTimeout(ctx, cluster.PeerTimeout(nil))
		defer cancel()
		return l.removeIn(ctx, region, marker) == nil
	}
	if !removed() {
		l.work.TryGo(func() {
			for began := time.Now(); time.Since(began) < time.Minute && l.work.Sleep(cluster.FailureWait/2); {
				if removed() {
					return
				}
			}
		})
	}
}

// placeMarker stores the marker of an adjustment in every region, so that it outlasts the loss
// of one, and reports whether it was there. Concurrent repeats may reach the regions in different
// orders, so for a young marker only the first region that answers counts.
func (l *Limiter) placeMarker(ctx context.Context, marker quota.Entry, regions []string, timeout time.Duration) (seen bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results, errs := make([][]quota.Result, len(regions)), make([]error, len(regions))
	background.Parallel(regions, func(i int, region string) { results[i], errs[i] = l.takeIn(ctx, region, marker) })
	first := slices.Index(errs, nil)
	if first < 0 {
		return false, cluster.NotApplied(cmp.Or(errs...))
	}
	for i, r := range results {
		if errs[i] == nil && !r[0].OK && (i == first || adjustmentMemory-r[0].Wait > timeout) {
			return true, nil
		}
	}
	return false, nil
}
