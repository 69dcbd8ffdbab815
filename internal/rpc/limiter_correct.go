package rpc

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/ending"
	"github.com/weirhq/weir/internal/model/receipt"
	"github.com/weirhq/weir/internal/model/stage"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// Settle replaces the estimate of a check with its true cost.
func (s Limiter) Settle(ctx context.Context, m *weirv1.SettleRequest) (*weirv1.SettleResponse, error) {
	return s.settle(ctx, m, nil)
}

// settle and refund have an ending if the call is Finish.
func (s Limiter) settle(ctx context.Context, m *weirv1.SettleRequest, end *ending.Ending) (*weirv1.SettleResponse, error) {
	if err := cmp.Or(validCost("estimate", m.GetEstimate()), validCost("cost", m.GetCost()),
		validCosts("estimates", m.GetEstimates()), validCosts("costs", m.GetCosts())); err != nil {
		return nil, err
	}
	extras := maps.Clone(m.GetCosts())
	for unit, estimate := range m.GetEstimates() {
		if _, given := extras[unit]; !given {
			return nil, fmt.Errorf("%w: costs[%.100q]: is missing although it has an estimate; send the true cost, or 0", quota.ErrInvalid, unit)
		}
		extras[unit] -= estimate
	}
	a := regional.Adjustment{Attributes: m.GetAttributes(), Extra: m.GetCost() - m.GetEstimate(), Extras: extras, ID: m.GetRequestId(), Receipt: m.GetReceipt(), Ending: end}
	corrections, err := s.adjust(ctx, a, m.GetCheckedAtMs())
	if err != nil {
		return &weirv1.SettleResponse{Corrections: corrections}, err
	}
	return &weirv1.SettleResponse{Corrections: corrections, Warnings: append(s.uncounted(&a, corrections), missingEstimates(m)...)}, nil
}

// missingEstimates only warns, since a caller may mean to add to what the check took.
func missingEstimates(m *weirv1.SettleRequest) (warnings []string) {
	if m.GetCost() > 0 && m.GetEstimate() == 0 && receipt.Shows(m.GetReceipt(), receipt.CostOne, receipt.CostSeveral) {
		warnings = append(warnings, "estimate: is 0, so the cost was added to that of the check. In later calls, send the check's cost as the estimate, so that the true cost replaces it")
	}
	if len(m.GetCosts()) > 0 && len(m.GetEstimates()) == 0 && receipt.Shows(m.GetReceipt(), receipt.CostInUnit) {
		warnings = append(warnings, "estimates: is missing, so the costs were added to those of the check. In later calls, send the check's costs as the estimates, so that the true costs replace them")
	}
	return warnings
}

// Refund returns the cost of a check.
func (s Limiter) Refund(ctx context.Context, m *weirv1.RefundRequest) (*weirv1.RefundResponse, error) {
	return s.refund(ctx, m, nil)
}

func (s Limiter) refund(ctx context.Context, m *weirv1.RefundRequest, end *ending.Ending) (*weirv1.RefundResponse, error) {
	if err := cmp.Or(validCost("cost", m.GetCost()), validCosts("costs", m.GetCosts()), requireCosts(m)); err != nil {
		return nil, err
	}

	a := refundOf(m)
	a.Ending = end
	corrections, err := s.adjust(ctx, a, m.GetCheckedAtMs())
	if err != nil {
		return &weirv1.RefundResponse{Corrections: corrections}, err
	}

	if end != nil { // a client sends its estimates also where no policy counts them
		a.Extras = nil
	}
	var warnings []string
	if a.QuotasOnly && (a.Receipt != "" || len(corrections) > 0) { // the other costs may be those of rate limits
		warnings = s.unknownUnits(a.Extras)
	} else {
		warnings = s.uncounted(&a, corrections)
	}
	return &weirv1.RefundResponse{Corrections: corrections, Warnings: append(warnings, missingCosts(m)...)}, nil
}

func refundOf(m *weirv1.RefundRequest) regional.Adjustment {
	a := regional.Adjustment{
		Attributes: m.GetAttributes(), Extra: -costOrOne(m.Cost), Extras: maps.Clone(m.GetCosts()),
		Refund: true, QuotasOnly: m.GetQuotasOnly(), ID: m.GetRequestId(), Receipt: m.GetReceipt(),
	}
	for unit, cost := range a.Extras {
		a.Extras[unit] = -cost
	}

	if a.QuotasOnly && a.Attributes[stage.Attribute] == stage.Quotas {
		a.Attributes = maps.Clone(a.Attributes)
		delete(a.Attributes, stage.Attribute)
	}
	return a
}

// requireCosts refuses a Refund without a cost if its receipt shows that the default of 1 would leave the bill wrong.
func requireCosts(m *weirv1.RefundRequest) error {
	switch {
	case m.Cost != nil:
	case receipt.Shows(m.GetReceipt(), receipt.CostSeveral, receipt.CostZero):
		return fmt.Errorf("%w: cost: is missing, but the check did not cost 1, and Weir cannot tell what it cost; send the check's cost", quota.ErrInvalid)
	case len(m.GetCosts()) == 0 && receipt.Shows(m.GetReceipt(), receipt.CostInUnit):
		return fmt.Errorf("%w: costs: is missing, but the check had costs by unit, and Weir cannot tell what they were. "+
			"To refund everything, send the check's costs. To leave the costs by unit charged, send only cost", quota.ErrInvalid)
	}
	return nil
}

// missingCosts warns of what a Refund may have left charged.
func missingCosts(m *weirv1.RefundRequest) (warnings []string) {
	if m.Cost == nil && receipt.Shows(m.GetReceipt(), receipt.CostUnknown) {
		warnings = append(warnings, "cost: is missing, so 1 was returned, but the check may have cost more. Its receipt is from an older version of Weir, and does not say. "+
			"If it did, refund the difference under another request id. Always send the check's cost")
	}
	if len(m.GetCosts()) == 0 && receipt.Shows(m.GetReceipt(), receipt.CostInUnit) {
		warnings = append(warnings, "costs: is missing, so the check's costs by unit stay charged; send them to have them returned")
	}
	return warnings
}

func (s Limiter) adjust(ctx context.Context, a regional.Adjustment, checkedAtMs int64) ([]*weirv1.Correction, error) {
	if err := cmp.Or(ValidAttributes(a.Attributes), ValidText("request_id", a.ID), ValidText("receipt", a.Receipt)); err != nil {
		return nil, err
	}
	if checkedAtMs < 0 || checkedAtMs > time.Now().Add(maxClockSkew).UnixMilli() {
		return nil, fmt.Errorf("%w: checked_at_ms: %d is negative or in the future; send the value from the check's response", quota.ErrInvalid, checkedAtMs)
	}
	if checkedAtMs > 0 {
		a.CheckedAt = time.UnixMilli(checkedAtMs)
	}
	corrections, err := s.Limiter.Adjust(ctx, a)
	out := make([]*weirv1.Correction, len(corrections))
	for i, c := range corrections {
		extra := int64(math.Round(c.Extra))
		out[i] = &weirv1.Correction{
			Policy: c.Policy.ID, Unit: c.Policy.Unit, Charged: max(0, extra), Refunded: max(0, -extra),
			Repeated: c.Repeated, Held: c.Held, Skipped: c.Skipped,
		}
	}
	return out, err
}

// uncounted warns of the costs of an adjustment that no policy has counted.
func (s Limiter) uncounted(a *regional.Adjustment, corrections []*weirv1.Correction) []string {
	var fields []string
	for _, unit := range slices.Sorted(maps.Keys(a.Extras)) {
		if a.Extras[unit] != 0 && s.Limiter.CountsUnit(unit) && !slices.ContainsFunc(corrections, func(c *weirv1.Correction) bool { return c.GetUnit() == unit }) {
			fields = append(fields, fmt.Sprintf("costs[%.100q]", unit))
		}
	}
	if a.Extra != 0 && len(a.Extras)+len(corrections) == 0 {
		fields = append(fields, "cost")
	}
	warnings := s.unknownUnits(a.Extras)
	if len(fields) > 0 {
		s.Limiter.Calls.UnmatchedCorrections.Inc()
		warnings = append(warnings, strings.Join(fields, ", ")+": no policy counts this for these attributes, so it was not applied. "+
			"Send the check's attributes and its receipt. The receipt works even after the API key was removed")
	}
	return warnings
}

// Reset fills a customer's limits.
func (s Limiter) Reset(ctx context.Context, m *weirv1.ResetRequest) (*weirv1.ResetResponse, error) {
	err := ValidAttributes(m.GetAttributes())
	if err != nil {
		return nil, err
	}
	out := &weirv1.ResetResponse{}
	if len(m.GetPolicies()) == 0 {
		out.Policies, err = s.Limiter.Reset(ctx, m.GetAttributes())
		if err == nil {
			out.Missed = s.missedByReset(m.GetAttributes())
		}
	} else {
		out.Policies, err = s.Limiter.ResetPolicies(ctx, m.GetAttributes(), m.GetPolicies())
	}
	return out, err
}

// Renew keeps concurrency slots.
func (s Limiter) Renew(ctx context.Context, m *weirv1.RenewRequest) (*weirv1.RenewResponse, error) {
	if err := cmp.Or(ValidAttributes(m.GetAttributes()), ValidText("holder", m.GetHolder())); err != nil {
		return nil, err
	}
	held, err := s.Limiter.Renew(ctx, m.GetAttributes(), m.GetHolder())
	return &weirv1.RenewResponse{Held: &held}, err
}

// Release returns concurrency slots.
func (s Limiter) Release(ctx context.Context, m *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error) {
	if err := cmp.Or(ValidAttributes(m.GetAttributes()), ValidText("holder", m.GetHolder())); err != nil {
		return nil, err
	}
	out := &weirv1.ReleaseResponse{}
	if m.GetHolder() == "" { // no error, since the first release accepted it
		out.Warnings = []string{"holder: is missing, so no slot was released; send the holder from the check's response"}
	}
	return out, s.Limiter.Release(ctx, m.GetAttributes(), m.GetHolder())
}
