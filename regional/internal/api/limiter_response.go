package api

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// Response builds the API's answer to a check.
func Response(s Limiter, m *weirv1.CheckRequest, a regional.Answer) *weirv1.CheckResponse {
	lease := shortestLease(a.Verdicts)
	if a.Allowed && a.Holder != "" {
		a.Verdicts = withoutAddressSlots(a.Verdicts)
	}

	out := newResponse(&a)
	out.LeaseMs = lease
	out.Warnings = s.unknownUnits(m.GetCosts())
	if m.GetLook() {
		out.Warnings = slices.Concat(out.Warnings, s.unlistedCustomer(m.GetAttributes()), s.otherStoredKeys(m),
			s.hashedStoredKey(m, a.Verdicts), s.uncheckedPolicies(s.attributesOf(m)))
	}
	if m.GetMaxWaitMs() > 0 {
		out.WaitMs, out.Warnings = wire.CeilMillis(a.Wait), append(out.Warnings, bucketsWithoutLine(a.Verdicts)...)
	}
	var few [4]headers.Policy
	policies := few[:0]
	var wait time.Duration
	for i := range a.Verdicts {
		v := &a.Verdicts[i]
		p := headerPolicy(v, a.Time)
		d := out.GetDecisions()[i]
		fillDecision(d, v, &p)
		addWording(d, v, &a)
		if m.GetLook() {
			d.Parts = s.parts(v, a.Parts[v.Key])
			d.Notes = notes(v, a.Customer, d.GetParts())
		}
		if v.Account != nil {
			out.CheckedAtMs = a.Time.UnixMilli()
		}
		if !v.Policy.Shadow && !d.GetUnlimited() && v.Overflow == "" { // a used-up allowance would make clients pause
			wait = max(wait, retryAfter(v))
			policies = append(policies, p)
		}
	}
	slices.SortStableFunc(out.Decisions, tightestFirst)
	out.RetryAfterMs = wire.CeilMillis(advice(wait))
	out.Headers = headers.For(policies, m.GetLegacyHeaders())
	if a.Block != nil {
		s.addBlock(out, a, m.GetLook())
	}
	return out
}

// shortestLease is in milliseconds, and 0 without a concurrency limit.
func shortestLease(verdicts []regional.Verdict) (shortest int64) {
	for i := range verdicts {
		if v := &verdicts[i]; v.Policy.Algorithm == quota.Concurrency {
			lease := v.Window.Milliseconds()
			shortest = min(lease, cmp.Or(shortest, lease))
		}
	}
	return shortest
}

// withoutAddressSlots leaves it to the plan check to list a policy that both stages apply.
// Middleware would repeat it in the headers, and warn that the request is charged twice.
func withoutAddressSlots(verdicts []regional.Verdict) []regional.Verdict {
	byAddress := func(v regional.Verdict) bool { return quota.IsAddressSlots(v.Key) }
	if !slices.ContainsFunc(verdicts, byAddress) {
		return verdicts
	}
	return slices.DeleteFunc(slices.Clone(verdicts), byAddress)
}

// newResponse returns a response with an empty decision for each verdict, in few allocations.
func newResponse(a *regional.Answer) *weirv1.CheckResponse {
	space := &struct {
		response  weirv1.CheckResponse
		allowed   bool
		decisions [3]*weirv1.Decision
	}{allowed: a.Allowed}

	out := &space.response
	out.Allowed = &space.allowed
	out.Revision = a.Revision
	out.Holder = a.Holder
	out.Receipt = a.Receipt

	out.Decisions = space.decisions[:0]
	decisions := make([]weirv1.Decision, len(a.Verdicts))
	for i := range decisions {
		out.Decisions = append(out.Decisions, &decisions[i])
	}
	return out
}

func tightestFirst(a, b *weirv1.Decision) int {
	switch {
	case a.GetUnlimited() == b.GetUnlimited():
		return headers.Compare(a, b)
	case a.GetUnlimited():
		return 1
	}
	return -1
}

// slotRetry is the longest wait that a concurrency limit advises.
const slotRetry = time.Second

// retryAfter is when a denied caller should try again. The wait for a slot runs
// to the end of a lease, but most slots are released long before that.
func retryAfter(v *regional.Verdict) time.Duration {
	if v.Policy.Algorithm == quota.Concurrency && v.Wait != regional.Never {
		return min(v.Wait, slotRetry)
	}
	return v.Wait
}

// advice converts a wait for the API and the headers, which omit it when waiting does not help.
func advice(wait time.Duration) time.Duration {
	if wait == regional.Never {
		return 0
	}
	return wait
}

func headerPolicy(v *regional.Verdict, now time.Time) headers.Policy {
	remaining := int64(v.Remaining + 1e-6)
	if v.Account == nil {
		return headers.Of(&v.Limit, remaining, !v.Allowed, advice(retryAfter(v)))
	}
	reset := advice(v.Wait)
	if v.Allowed && !v.Account.End.IsZero() {
		reset = v.Account.End.Sub(now)
	}
	p := headers.OfQuota(v.Policy.ID, v.Account.Limit, remaining, v.Account.End.Sub(v.Account.Start), reset, !v.Allowed)
	p.Unit = v.Policy.Unit
	return p
}

func fillDecision(d *weirv1.Decision, v *regional.Verdict, p *headers.Policy) {
	*d = weirv1.Decision{
		Policy: v.Policy.ID, Allowed: &v.Allowed, Limit: int64(v.Capacity), Remaining: p.Remaining, Unit: v.Policy.Unit,
		RetryAfterMs: wire.CeilMillis(advice(retryAfter(v))), Source: v.Source, Shadow: v.Policy.Shadow,
		Rate: p.Quota, WindowMs: wire.CeilMillis(p.Window), ResetMs: wire.CeilMillis(p.Reset), Overflow: v.Overflow, Capped: v.Capped,
		Unchecked: v.Unchecked,
	}
	if v.Source == quota.ByMissingKey {
		d.MissingKey = v.MissingKey
	} else if v.Account != nil {
		if d.Period, d.Unlimited = v.Account.Period, v.Account.Unlimited; d.GetUnlimited() {
			d.Remaining = 0
		}
	}
}

func (s Limiter) parts(v *regional.Verdict, all []regional.Part) []*weirv1.RegionPart {
	out := make([]*weirv1.RegionPart, len(all))
	for i, p := range all {
		out[i] = &weirv1.RegionPart{Region: p.Region, Answered: new(p.Answered)}
		if v.Account != nil {
			out[i].Used = new(p.Used)
		} else if p.Answered {
			out[i].Remaining = new(math.Round(p.Remaining*1000) / 1000)
		}
	}
	besideOwnDebt := len(all) == 2 && v.Source == quota.ByHome
	if (len(all) == 1 || besideOwnDebt) && all[0].Answered {
		out[0].Home = s.hasHome(v)
	}
	slices.SortFunc(out, func(a, b *weirv1.RegionPart) int { return strings.Compare(a.GetRegion(), b.GetRegion()) })
	return out
}

// hasHome reports whether the first part that a look found is a whole rate limit of several regions.
// With borrowWait: 0s, a look at a divided bucket finds one part too.
func (s Limiter) hasHome(v *regional.Verdict) bool {
	borrows := v.Policy.BorrowWait == nil || *v.Policy.BorrowWait > 0
	return v.Account == nil && v.Policy.Shared() && (v.Source == quota.ByHome || borrows && len(s.Limiter.Peers.Regions()) > 1)
}
