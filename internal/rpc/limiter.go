package rpc

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

const (
	maxCost       = 1 << 40
	maxAttributes = 64
	maxValue      = 4096 // bytes
	maxBatch      = 1000
	hotKeys       = 100 // that Top names
)

// Limiter is LimiterService.
type Limiter struct{ Limiter *regional.Limiter }

// Check decides one request.
func (s Limiter) Check(ctx context.Context, m *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	r, err := request(m)
	if err != nil {
		return nil, err
	}
	a, err := s.Limiter.Check(ctx, r)
	if err != nil {
		return nil, err
	}
	return response(m, r.Cost, a), nil
}

func request(m *weirv1.CheckRequest) (regional.Request, error) {
	cost := int64(1)
	if m.Cost != nil {
		cost = m.GetCost()
	}
	return regional.Request{
		Attributes: m.GetAttributes(), Cost: cost, ID: m.GetRequestId(), Holder: m.GetHolder(), Look: m.GetLook(),
	}, valid(m.GetAttributes(), cost)
}

func response(m *weirv1.CheckRequest, cost int64, a regional.Answer) *weirv1.CheckResponse {
	allowed := a.Allowed
	out := &weirv1.CheckResponse{Allowed: &allowed, Revision: a.Revision, Holder: a.Holder, Decisions: make([]*weirv1.Decision, len(a.Verdicts))}
	var few [4]headers.Policy
	policies := few[:0]
	var wait time.Duration
	for i := range a.Verdicts {
		v := &a.Verdicts[i]
		out.Decisions[i] = &weirv1.Decision{
			Policy: v.Policy.ID, Allowed: &v.Allowed, Limit: int64(v.Capacity), Remaining: int64(v.Remaining + 1e-6),
			Source: v.Source, Shadow: v.Policy.Shadow,
		}
		if v.Wait != regional.Never {
			out.Decisions[i].RetryAfterMs = ceilMillis(v.Wait)
		}
		if m.GetLook() {
			out.Decisions[i].Notes = notes(v, cost, m.GetAttributes())
		}
		p := headers.Of(&v.Limit, int64(v.Remaining+1e-6), !v.Allowed, v.Wait%regional.Never)
		out.Decisions[i].Rate, out.Decisions[i].WindowMs, out.Decisions[i].ResetMs = p.Quota, ceilMillis(p.Window), ceilMillis(p.Reset)
		if lease := v.Window.Milliseconds(); v.Policy.Algorithm == quota.Concurrency {
			out.LeaseMs = min(lease, cmp.Or(out.LeaseMs, lease))
		}
		if v.Policy.Shadow {
			continue
		}
		if !v.Allowed {
			wait = max(wait, v.Wait)
		}
		// The headers say 0 for never.
		policies = append(policies, p)
	}
	slices.SortStableFunc(out.Decisions, headers.Compare)
	if wait != regional.Never {
		out.RetryAfterMs = ceilMillis(wait)
	}
	out.Headers = headers.For(policies, m.GetLegacyHeaders())
	return out
}

// notes say in words what a limit allows to whom, and what would let the request through.
func notes(v *regional.Verdict, cost int64, attributes map[string]string) []string {
	notes := []string{allows(&v.Limit)}
	if v.Numbers != &v.Policy.Numbers {
		notes = append(notes, "this is an override for this key; the policy says something else")
	}
	for _, name := range v.Policy.Key {
		if attributes[name] == "" {
			notes = append(notes, fmt.Sprintf("no %s was given: all requests without one share this limit", name))
		}
	}
	if v.Policy.Shadow {
		notes = append(notes, "this policy is a shadow: it is reported and turns nobody away")
	}
	if v.Source == regional.ByFailure {
		notes = append(notes, "Redis or another region did not answer in time, so onStoreFailure decides: "+v.Policy.OnStoreFailure)
	}
	switch {
	case v.Allowed:
		notes = append(notes, fmt.Sprintf("cost %d would pass now", cost))
	case v.Wait == regional.Never:
		notes = append(notes, fmt.Sprintf("cost %d is above the limit of %.0f: it can never pass; ask for less or raise the limit", cost, v.Capacity))
	case v.Window > 0:
		notes = append(notes, fmt.Sprintf("passes when earlier requests no longer count, in %s at the latest", short(v.Wait)))
	default:
		notes = append(notes, fmt.Sprintf("needs %d more, which refills in %s", int64(math.Ceil(float64(cost)-v.Remaining-1e-6)), v.Wait.Round(time.Millisecond)))
	}
	return append(notes, "the nodes' logs name this key "+v.Key)
}

// short writes 1m, not 1m0s.
func short(d time.Duration) string {
	text, _ := quota.Duration(d).MarshalText() // does not fail
	return string(text)
}

// allows says a limit as one would tell a customer.
func allows(l *quota.Limit) string {
	amount := fmt.Sprintf("%.0f", l.Capacity)
	switch l.Policy.Algorithm {
	case quota.SlidingLog:
		amount += " in any " + short(l.Window)
	case quota.Concurrency:
		amount += " at the same time"
	default:
		amount += " at once"
		for unit, refill := range map[string]float64{
			"second": l.Numbers.RefillPerSecond, "minute": l.Numbers.RefillPerMinute, "hour": l.Numbers.RefillPerHour, "day": l.Numbers.RefillPerDay,
		} {
			if refill > 0 {
				amount = fmt.Sprintf("%s and %g a %s", amount, refill, unit)
			}
		}
	}
	whom, where := "for all together", "in each region"
	if len(l.Policy.Key) > 0 {
		whom = "for each " + strings.Join(l.Policy.Key, " and ")
	}
	if l.Policy.Shared() {
		where = "in all regions together"
	}
	return fmt.Sprintf("allows %s, %s, %s", amount, whom, where)
}

// CheckBatch decides each check by itself.
func (s Limiter) CheckBatch(ctx context.Context, m *weirv1.CheckBatchRequest) (*weirv1.CheckBatchResponse, error) {
	if n := len(m.GetChecks()); n > maxBatch {
		return nil, fmt.Errorf("%w: checks: %d are too many for one batch; send at most %d", quota.ErrInvalid, n, maxBatch)
	}
	out := &weirv1.CheckBatchResponse{Results: make([]*weirv1.CheckResult, len(m.GetChecks()))}
	s.checkAll(ctx, m.GetChecks(), func(i int, r *weirv1.CheckResult) { out.Results[i] = r })
	return out, nil
}

// checkAll answers each check as soon as it is decided, and returns after the last.
func (s Limiter) checkAll(ctx context.Context, checks []*weirv1.CheckRequest, answer func(i int, r *weirv1.CheckResult)) {
	requests, at := make([]regional.Request, 0, len(checks)), make([]int, 0, len(checks))
	for i, check := range checks {
		if r, err := request(check); err != nil {
			answer(i, failed(err))
		} else {
			requests, at = append(requests, r), append(at, i)
		}
	}
	err := s.Limiter.CheckAll(ctx, requests, func(n int, a regional.Answer) {
		answer(at[n], &weirv1.CheckResult{Response: response(checks[at[n]], requests[n].Cost, a)})
	})
	if err != nil {
		for _, i := range at {
			answer(i, failed(err))
		}
	}
}

func failed(err error) *weirv1.CheckResult {
	return &weirv1.CheckResult{Error: err.Error(), Code: uint32(connect.CodeOf(ToConnect(err)))}
}

// Top names the hot keys.
func (s Limiter) Top(ctx context.Context, m *weirv1.TopRequest) (*weirv1.TopResponse, error) {
	requests, denials := s.Limiter.Top(ctx, time.Duration(min(max(1, m.GetSeconds()), 10))*time.Second)
	keys := func(counts map[string]int64) (keys []*weirv1.HotKey) {
		for key, count := range counts {
			keys = append(keys, &weirv1.HotKey{Key: key, Count: count})
		}
		slices.SortFunc(keys, func(a, b *weirv1.HotKey) int { return cmp.Compare(b.GetCount(), a.GetCount()) })
		return keys[:min(hotKeys, len(keys))]
	}
	return &weirv1.TopResponse{Requests: keys(requests), Denials: keys(denials)}, nil
}

// Settle names the true cost of a check.
func (s Limiter) Settle(ctx context.Context, m *weirv1.SettleRequest) (*weirv1.SettleResponse, error) {
	if err := valid(m.GetAttributes(), m.GetEstimate(), m.GetCost()); err != nil {
		return nil, err
	}
	return &weirv1.SettleResponse{}, s.Limiter.Settle(ctx, m.GetAttributes(), m.GetCost()-m.GetEstimate())
}

// Refund gives a check's cost back.
func (s Limiter) Refund(ctx context.Context, m *weirv1.RefundRequest) (*weirv1.RefundResponse, error) {
	cost := int64(1)
	if m.Cost != nil {
		cost = m.GetCost()
	}
	if err := valid(m.GetAttributes(), cost); err != nil {
		return nil, err
	}
	return &weirv1.RefundResponse{}, s.Limiter.Settle(ctx, m.GetAttributes(), -cost)
}

// Reset makes a customer's limits full.
func (s Limiter) Reset(ctx context.Context, m *weirv1.ResetRequest) (*weirv1.ResetResponse, error) {
	policies, err := s.Limiter.Reset(ctx, m.GetAttributes())
	return &weirv1.ResetResponse{Policies: policies}, err
}

// Renew keeps concurrency slots.
func (s Limiter) Renew(ctx context.Context, m *weirv1.RenewRequest) (*weirv1.RenewResponse, error) {
	held, err := s.Limiter.Renew(ctx, m.GetAttributes(), m.GetHolder())
	return &weirv1.RenewResponse{Held: &held}, err
}

// Release gives concurrency slots back.
func (s Limiter) Release(ctx context.Context, m *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error) {
	return &weirv1.ReleaseResponse{}, s.Limiter.Release(ctx, m.GetAttributes(), m.GetHolder())
}

func valid(attributes map[string]string, costs ...int64) error {
	for _, cost := range costs {
		if cost < 0 || cost > maxCost {
			return fmt.Errorf("%w: cost %d: use 0 to %d", quota.ErrInvalid, cost, int64(maxCost))
		}
	}
	if len(attributes) > maxAttributes {
		return fmt.Errorf("%w: attributes: %d are too many; send at most %d, those that policies name", quota.ErrInvalid, len(attributes), maxAttributes)
	}
	for name, value := range attributes {
		if len(value) > maxValue {
			return fmt.Errorf("%w: attributes[%.100q]: %d bytes are too many; send a hash of long values", quota.ErrInvalid, name, len(value))
		}
	}
	return nil
}
