// Package finish defines what Finish does with one check, in terms of Release, Settle and Refund.
// A node runs this on itself. A client runs it on a node that has no Finish, so both give the same bill.
package finish

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/nodeapi"
	"github.com/weirhq/weir/quota"
)

// Node can free slots. For a check with a correction, it must also be a nodeapi.Corrector.
type Node interface {
	Release(context.Context, *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error)
}

// Corrects reports whether c has a true cost or a refund.
func Corrects(c *weirv1.FinishedCheck) bool { return settles(c) || refunds(c) }

func settles(c *weirv1.FinishedCheck) bool { return c.Cost != nil || len(c.GetCosts()) > 0 }

func refunds(c *weirv1.FinishedCheck) bool {
	return c.GetRefund() != weirv1.RefundScope_REFUND_SCOPE_UNSPECIFIED
}

// Result is the outcome of Apply. A step that the check does not ask for has no error.
type Result struct {
	Release, Correction error
	// Corrections and Warnings are those of the Settle or Refund.
	Corrections []*weirv1.Correction
	Warnings    []string
}

// Apply frees the slots of a check, and then corrects it. Each step runs even if the other fails.
func Apply(ctx context.Context, node Node, c *weirv1.FinishedCheck) (r Result) {
	if c.GetHolder() != "" {
		_, r.Release = node.Release(ctx, &weirv1.ReleaseRequest{Attributes: c.GetAttributes(), Holder: c.GetHolder()})
	}
	if Corrects(c) {
		var res corrected
		res, r.Correction = correct(ctx, node, c)
		if r.Correction == nil {
			r.Corrections = res.GetCorrections()
			r.Warnings = res.GetWarnings()
		}
	}
	return r
}

// corrected is the response of a Settle or Refund.
type corrected interface {
	GetCorrections() []*weirv1.Correction
	GetWarnings() []string
}

func correct(ctx context.Context, node Node, c *weirv1.FinishedCheck) (corrected, error) {
	corrector, ok := node.(nodeapi.Corrector)
	if !ok {
		return nil, fmt.Errorf("%w: the node (%T) has no Settle and Refund methods", quota.ErrInvalid, node)
	}
	if err := validate(c); err != nil {
		return nil, fmt.Errorf("%w: %w", quota.ErrInvalid, err)
	}

	if refunds(c) {
		return corrector.Refund(ctx, refundOf(c))
	}
	return corrector.Settle(ctx, settlementOf(c))
}

func validate(c *weirv1.FinishedCheck) error {
	_, known := weirv1.RefundScope_name[int32(c.GetRefund())]
	switch {
	case c.GetRequestId() == "":
		return errors.New("request_id: is missing, so a repeat would be applied twice; send an id of this request, such as its holder")
	case !known:
		return fmt.Errorf("refund: %d is unknown; use REFUND_SCOPE_QUOTAS or REFUND_SCOPE_ALL", c.GetRefund())
	case refunds(c) && settles(c):
		return errors.New("refund: cannot be combined with cost or costs; send the refund or the true cost")
	}
	return nil
}

func refundOf(c *weirv1.FinishedCheck) *weirv1.RefundRequest {
	return &weirv1.RefundRequest{
		Attributes: c.GetAttributes(), Cost: c.Estimate, Costs: c.GetEstimates(),
		RequestId: c.GetRequestId(), CheckedAtMs: c.GetCheckedAtMs(), Receipt: c.GetReceipt(),
		QuotasOnly: c.GetRefund() == weirv1.RefundScope_REFUND_SCOPE_QUOTAS,
	}
}

// settlementOf leaves out the estimates that have no true cost, so that they stay charged.
func settlementOf(c *weirv1.FinishedCheck) *weirv1.SettleRequest {
	s := &weirv1.SettleRequest{
		Attributes: c.GetAttributes(), Estimates: make(map[string]int64, len(c.GetCosts())), Costs: c.GetCosts(),
		RequestId: c.GetRequestId(), CheckedAtMs: c.GetCheckedAtMs(), Receipt: c.GetReceipt(),
	}
	if c.Cost != nil {
		s.Estimate = *cmp.Or(c.Estimate, new(int64(1)))
		s.Cost = c.GetCost()
	}
	for unit := range c.GetCosts() {
		s.Estimates[unit] = c.GetEstimates()[unit]
	}
	return s
}
