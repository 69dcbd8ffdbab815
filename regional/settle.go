package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/ending"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/adjust"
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
	// QuotasOnly leaves rate limits as they are.
	QuotasOnly bool

	// Ending is set by Finish, and then decides what each limit gets. It is for Weir's own use.
	Ending *ending.Ending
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
	// Skipped says that the quota's period is final, or its meter is gone, and nothing changed. Only Finish skips.
	Skipped bool
}

// Settle is Adjust for policies without a unit: more is the true cost minus the estimate.
func (l *Limiter) Settle(ctx context.Context, attributes map[string]string, more int64) error {
	_, err := l.Adjust(ctx, Adjustment{Attributes: attributes, Extra: more})
	return err
}

// Adjust corrects what a check took, into debt if need be. Invalid input changes nothing. After
// any other error some limits may be corrected; a repeat with the same ID corrects only the others.
func (l *Limiter) Adjust(ctx context.Context, a Adjustment) ([]Correction, error) {
	targets, err := l.planner.findTargets(&a)
	if err != nil {
		return nil, err
	}
	request := (*adjust.Request)(&a)
	steps, err := l.adjuster.Plan(request, targets)
	if err != nil {
		return nil, err
	}
	l.seeUnits(time.Now(), a.Extras)

	results, err := l.adjuster.Apply(ctx, request, steps)
	var corrected []Correction
	for _, r := range results {
		corrected = append(corrected, Correction(r))
		if r.Skipped {
			l.metrics.Skipped.Inc()
		}
	}
	return corrected, err
}

// CorrectQuota applies a correction to this region's copy of a record, once per marker.
func (l *Limiter) CorrectQuota(ctx context.Context, c quota.Correction) (quota.Corrected, error) {
	defer l.floods.Forget(c.Account.Key)
	return l.records.Corrector.Correct(ctx, c)
}

// hear takes note of a correction that another node of the region has made without the store.
func (l *Limiter) hear(c outage.Charge) {
	if c.Sum != nil {
		l.records.Neighbours.Hear(*c.Sum)
	} else {
		l.floods.Forget(c.Key)
	}
}
