package finish

import (
	"context"
	"fmt"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/nodeapi"
	"github.com/weirhq/weir/quota"
)

// Node can free slots. For a check with a correction, it must also be a nodeapi.Corrector.
type Node interface {
	Release(context.Context, *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error)
}

// Result is the outcome of Apply. A step that the check does not ask for has no error.
type Result struct {
	Release, Correction error
	// Corrections and Warnings are those of the Settle or Refund.
	Corrections []*weirv1.Correction
	Warnings    []string
}

// Apply ends a check on a node that has no Finish. It frees the slots, and then settles or refunds, each even if the other fails.
// Such a node bills every status, and charges an undecided request only what exceeds its estimate.
func Apply(ctx context.Context, node Node, c *weirv1.FinishedCheck) (r Result) {
	if c.GetHolder() != "" {
		_, r.Release = node.Release(ctx, &weirv1.ReleaseRequest{Attributes: c.GetAttributes(), Holder: c.GetHolder()})
	}
	if Settles(c) || (Refunds(c) && !c.GetUndecided()) {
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
	if err := Validate(c); err != nil {
		return nil, err
	}
	if Refunds(c) {
		return corrector.Refund(ctx, RefundOf(c))
	}

	s := SettlementOf(c)
	if c.GetUndecided() { // it must not get back what it was never charged
		s.Estimate = min(s.GetEstimate(), s.GetCost())
		for unit, cost := range s.GetCosts() {
			s.Estimates[unit] = min(s.GetEstimates()[unit], cost)
		}
	}
	return corrector.Settle(ctx, s)
}
