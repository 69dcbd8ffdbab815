package regional

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/receipt"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/records"
	"github.com/weirhq/weir/regional/internal/records/corrections"
	"github.com/weirhq/weir/regional/internal/tokens"
)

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
	// Receipt from the check's answer. It selects the quotas, their periods, and the region that corrects them.
	Receipt string
}

// Correction is the effect of an Adjustment on one limit.
type Correction struct {
	Policy *quota.Policy
	// Extra units charged; negative for units given back.
	Extra float64
	// Repeated says that the id was seen before, and nothing changed.
	Repeated bool
	// Held says that the store did not answer, so the node counts the correction in its memory. It needs no retry.
	Held bool
}

// correction changes one limit and returns the extra units charged. Its error
// wraps quota.ErrNotApplied only if the limit is certainly unchanged.
type correction func(ctx context.Context) (extra float64, err error)

// step corrects one limit, or a quota and its overflow quota.
type step struct {
	charge *charge
	apply  func(ctx context.Context) ([]Correction, error)
}

func (a *Adjustment) extra(p *quota.Policy) int64 {
	if p.Unit != "" {
		return a.Extras[p.Unit]
	}
	return a.Extra
}

// markerKey names the marker of this adjustment for a limit's key.
func (a *Adjustment) markerKey(key string) string {
	return quota.RequestEntry(key, fmt.Sprintf("%s %t %s", key, a.Refund, a.ID)).Key + "#adjusted"
}

// ifChanged binds apply to the adjustment's amount for a policy. It returns nil if that is 0.
func (a *Adjustment) ifChanged(p *quota.Policy, apply func(ctx context.Context, extra float64) (float64, error)) correction {
	extra := a.extra(p)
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
	steps, err := l.adjustments.plan(&a)
	if err != nil {
		return nil, err
	}
	l.seeUnits(time.Now(), a.Extras)
	ctx = context.WithoutCancel(ctx) // stopping halfway would lose tokens; every call has its own timeout
	results, errs := make([][]Correction, len(steps)), make([]error, len(steps))
	background.Parallel(steps, func(i int, s step) {
		if results[i], errs[i] = s.apply(ctx); errs[i] != nil {
			advice := "the correction may have been applied, and a retry with the same request_id will not apply it again"
			if _, retriable := errors.AsType[corrections.RetriableError](errs[i]); retriable || errors.Is(errs[i], quota.ErrNotApplied) {
				advice = "retry with the same request_id"
			}
			errs[i] = fmt.Errorf("%w: policy %s: %s; %s", quota.ErrUnavailable, s.charge.Policy.ID, errs[i].Error(), advice)
		} else {
			l.floods.Forget(s.charge.Key)
		}
	})
	return slices.Concat(results...), errors.Join(errs...)
}

// adjustments plans and applies the steps of Settle and Refund.
type adjustments struct {
	self       *cluster.Self
	peers      *peerCapabilities
	algorithms algorithms
	stores     *regionStores
	planner    *planner
	charger    *charger
	tokens     *tokens.Bank
	records    *records.Keeper
	work       *background.Group
}

// plan returns the steps by policy id.
func (cs *adjustments) plan(a *Adjustment) (steps []step, err error) {
	var r receipt.Receipt
	if a.Receipt != "" {
		if r, err = a.readReceipt(); err != nil {
			return nil, err
		}
	}
	at := a.CheckedAt
	if at.IsZero() {
		at = time.Now()
	}
	index, err := cs.planner.ready()
	if err != nil {
		return nil, err
	}
	k := newLook(a.Attributes, at)
	if err := cs.planner.verifyCustomer(&r, a.Attributes); err != nil {
		return nil, err
	}
	if a.Receipt != "" {
		cs.planner.identifyAsChecked(k, r.Customer)
	} else {
		cs.planner.identify(k)
	}
	cs.planner.planCheck(k, k.match(index))
	steps, err = cs.quotaSteps(k, a, &r)
	if err != nil {
		return nil, err
	}
	for _, c := range k.applicable() {
		if apply := cs.algorithms.correction(c, a); apply != nil && !slices.Contains(r.Uncharged, shadowDigest(c)) {
			steps = append(steps, step{c, func(ctx context.Context) ([]Correction, error) {
				return cs.correctRateLimit(ctx, c, a, r.Region, apply)
			}})
		}
	}
	slices.SortStableFunc(steps, func(x, y step) int { return cmp.Compare(x.charge.Policy.ID, y.charge.Policy.ID) })
	return steps, nil
}
