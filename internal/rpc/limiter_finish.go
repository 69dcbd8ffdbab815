package rpc

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/finish"
	"github.com/weirhq/weir/internal/model/nodeapi"
	"github.com/weirhq/weir/internal/model/receipt"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

var _ nodeapi.Finisher = Limiter{}

// Finish ends requests: it frees their slots, and bills them by their status and true cost.
// The checks of a batch run concurrently, so that no slot waits for another check's correction.
func (s Limiter) Finish(ctx context.Context, m *weirv1.FinishRequest) (*weirv1.FinishResponse, error) {
	if count := len(m.GetChecks()); count > wire.MaxBatch {
		return nil, fmt.Errorf("%w: checks: %d are too many for one batch; send at most %d", quota.ErrInvalid, count, wire.MaxBatch)
	}
	if s.Limiter.Index() == nil { // unlike an error in a result, this tells the client that nothing was applied
		return nil, fmt.Errorf("%w: this node has no policies yet", quota.ErrUnavailable)
	}

	results := make([]*weirv1.FinishResult, len(m.GetChecks()))
	background.Parallel(m.GetChecks(), func(i int, c *weirv1.FinishedCheck) {
		result, err := s.finishOne(ctx, c)
		if err != nil {
			err = wire.ToConnect(err)
			result = &weirv1.FinishResult{Error: wire.Message(err), Code: uint32(connect.CodeOf(err))}
		}
		results[i] = result
	})
	return &weirv1.FinishResponse{Results: results}, nil
}

// finishOne frees the slots of a check, and then corrects it. Each step runs even if the other fails.
func (s Limiter) finishOne(ctx context.Context, c *weirv1.FinishedCheck) (*weirv1.FinishResult, error) {
	c, err := finish.Redeem(c)
	if err != nil {
		return nil, err
	}

	var unreleased error
	if c.GetHolder() != "" {
		_, unreleased = s.Release(ctx, &weirv1.ReleaseRequest{Attributes: c.GetAttributes(), Holder: c.GetHolder()})
	}
	if err := finish.Validate(c); err != nil {
		return nil, err
	}
	if !finish.Corrects(c) {
		return &weirv1.FinishResult{Warnings: withoutEffect(c)}, unreleased
	}

	result, err := s.correctFinished(ctx, c)
	if err != nil {
		return nil, err
	}
	result.Warnings = append(result.Warnings, withoutEffect(c)...)
	if unreleased != nil {
		// An error would have the caller repeat a correction that may be held. The node retries the release itself.
		result.Warnings = append(result.Warnings, "holder: the store did not answer, so the node frees the slots later")
	}
	return result, nil
}

func (s Limiter) correctFinished(ctx context.Context, c *weirv1.FinishedCheck) (*weirv1.FinishResult, error) {
	if err := cmp.Or(validCost("estimate", c.GetEstimate()), validCosts("estimates", c.GetEstimates()), requireEstimates(c)); err != nil {
		return nil, err
	}

	if finish.Refunds(c) {
		res, err := s.refund(ctx, finish.RefundOf(c), finish.EndingOf(c))
		return &weirv1.FinishResult{Corrections: res.GetCorrections(), Warnings: res.GetWarnings()}, err
	}

	c = s.withUnitsOfPolicies(c)
	res, err := s.settle(ctx, finish.SettlementOf(c), finish.EndingOf(c))
	return &weirv1.FinishResult{Corrections: res.GetCorrections(), Warnings: res.GetWarnings()}, err
}

// withUnitsOfPolicies returns c with the units of its costs in the letter case that policies use. An exact name wins.
func (s Limiter) withUnitsOfPolicies(c *weirv1.FinishedCheck) *weirv1.FinishedCheck {
	index := s.Limiter.Index()
	if index == nil {
		return c
	}

	policies := index.Set().Policies
	for _, unit := range slices.Sorted(maps.Keys(c.GetCosts())) {
		if s.Limiter.CountsUnit(unit) {
			continue
		}
		for i := range policies {
			name := policies[i].Unit
			if _, given := c.GetCosts()[name]; !given && strings.EqualFold(name, unit) {
				c = proto.CloneOf(c)
				c.Costs[name] = c.GetCosts()[unit]
				delete(c.Costs, unit)
				break
			}
		}
	}
	return c
}

// requireEstimates refuses an answer that may be refunded, if its receipt shows that the default estimates would leave the bill wrong.
func requireEstimates(c *weirv1.FinishedCheck) error {
	switch {
	case !finish.MayBeUnbilled(c):
	case c.Estimate == nil && receipt.Shows(c.GetReceipt(), receipt.CostSeveral, receipt.CostZero):
		return fmt.Errorf("%w: estimate: is missing, but the check did not cost 1; send the check's cost", quota.ErrInvalid)
	case len(c.GetEstimates()) == 0 && receipt.Shows(c.GetReceipt(), receipt.CostInUnit):
		return fmt.Errorf("%w: estimates: is missing, but the check had costs by unit; send the check's costs", quota.ErrInvalid)
	}
	return nil
}

// withoutEffect warns of a check that lacks what it needs to change anything.
func withoutEffect(c *weirv1.FinishedCheck) []string {
	// A client sends the status with a holder or a cost, whether or not the check has charged a quota.
	onlyStatus := c.GetHolder() == "" && !finish.Settles(c)
	meantForQuota := c.GetTicket() == "" && (onlyStatus || c.GetCheckedAtMs() != 0)
	needsReceipt := finish.MayBeUnbilled(c) && !finish.Refunds(c) && !c.GetUndecided()

	switch {
	case needsReceipt && meantForQuota && c.GetReceipt() == "":
		return []string{"receipt: is missing, so no quota was refunded for the status or the replay; send the value from the check's response"}
	case c.GetHolder() == "" && c.GetStatus() == 0 && !finish.Corrects(c):
		return []string{"nothing was changed; send a holder, a true cost or a refund"}
	}
	return nil
}
