package adjust

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/ending"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/records/corrections"
)

// Request is a Settle, a Refund or a Finish. regional.Adjustment documents its fields.
type Request struct {
	Attributes map[string]string
	Extra      int64
	Extras     map[string]int64
	Refund     bool
	ID         string
	CheckedAt  time.Time
	Receipt    string
	QuotasOnly bool
	Ending     *ending.Ending
}

// extra returns the units that a Settle or Refund charges to a policy. They are negative for units to give back.
func (r *Request) extra(p *quota.Policy) int64 {
	if p.Unit != "" {
		return r.Extras[p.Unit]
	}
	return r.Extra
}

func (r *Request) quotaExtra(p *quota.Policy) int64 {
	if r.Ending != nil {
		return r.Ending.QuotaExtra(p)
	}
	return r.extra(p)
}

func (r *Request) rateLimitExtra(p *quota.Policy) int64 {
	if r.Ending != nil {
		return r.Ending.RateLimitExtra(r.extra(p))
	}
	return r.extra(p)
}

func (r *Request) hasTicket() bool { return r.Ending != nil && r.Ending.Ticket }

// Result is the effect of a Request on one limit. regional.Correction documents its fields.
type Result struct {
	Policy   *quota.Policy
	Extra    float64
	Repeated bool
	Held     bool
	Skipped  bool
}

// Targets are the limits that the check behind a Request has charged.
type Targets struct {
	RateLimits []*Limit
	Meters     []Meter
	// Gone are the meters of the receipt that no quota counts on any more. Only Finish goes on without them.
	Gone []string
	// CheckedIn is the region that admitted the check. It is empty without a receipt.
	CheckedIn string
}

// Step corrects one rate limit or one Meter.
type Step struct {
	limit *Limit
	apply func(ctx context.Context) ([]Result, error)
}

// Plan validates a request, and returns its steps by policy id. It changes no limit.
func (a *Adjuster) Plan(r *Request, t Targets) (steps []Step, err error) {
	for _, m := range t.Meters {
		final := m.checkPeriods(r)
		changes := r.quotaExtra(m.Quota.Policy) != 0
		switch {
		case final != nil && r.Ending == nil:
			return nil, final
		case final != nil && changes: // an hourly quota must not lose the monthly bill
			steps = append(steps, unchanged(Result{Policy: m.Quota.Policy, Skipped: true}))
		case changes, r.Ending != nil && r.Ending.Decides(m.Quota.Policy):
			steps = append(steps, Step{m.Quota, func(ctx context.Context) ([]Result, error) {
				return a.finishMeter(ctx, &m, r)
			}})
		}
	}
	for _, meter := range t.Gone {
		steps = append(steps, unchanged(Result{Policy: &quota.Policy{ID: meter}, Skipped: true}))
	}

	for _, l := range t.RateLimits {
		switch {
		case r.QuotasOnly, r.extra(l.Policy) == 0:
		case l.Kind != Bucket && !r.Refund: // a sliding log counts requests and not their costs
		case r.rateLimitExtra(l.Policy) == 0:
			steps = append(steps, unchanged(Result{Policy: l.Policy}))
		default:
			steps = append(steps, Step{l, func(ctx context.Context) ([]Result, error) {
				result, err := a.correctRateLimit(ctx, l, r, t.CheckedIn)
				return []Result{result}, err
			}})
		}
	}

	slices.SortStableFunc(steps, func(x, y Step) int { return cmp.Compare(x.limit.Policy.ID, y.limit.Policy.ID) })
	return steps, nil
}

// unchanged is a step that only reports a result.
func unchanged(result Result) Step {
	l := &Limit{}
	l.Policy = result.Policy
	return Step{l, func(context.Context) ([]Result, error) { return []Result{result}, nil }}
}

// Apply runs all steps, even if some fail or the caller leaves: stopping halfway would lose tokens.
// Each call to a store has its own timeout.
func (a *Adjuster) Apply(ctx context.Context, r *Request, steps []Step) ([]Result, error) {
	ctx = context.WithoutCancel(ctx)
	results := make([][]Result, len(steps))
	errs := make([]error, len(steps))

	background.Parallel(steps, func(i int, s Step) {
		var err error
		results[i], err = s.apply(ctx)
		if err != nil {
			errs[i] = r.withAdvice(s.limit.Policy, err)
			return
		}
		a.Floods.Forget(s.limit.Key)
	})
	return slices.Concat(results...), errors.Join(errs...)
}

// withAdvice tells the caller what a retry of a failed step will do.
func (r *Request) withAdvice(p *quota.Policy, err error) error {
	_, retriable := errors.AsType[corrections.RetriableError](err)

	advice := "the correction may have been applied, and a retry with the same request_id will not apply it again"
	switch {
	case r.hasTicket():
		advice = "send the ticket again"
	case retriable, errors.Is(err, quota.ErrNotApplied):
		advice = "retry with the same request_id"
	}
	return fmt.Errorf("%w: policy %s: %s; %s", quota.ErrUnavailable, p.ID, err.Error(), advice)
}
