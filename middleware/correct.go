package middleware

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/nodeapi"
	"github.com/weirhq/weir/internal/model/stage"
	"github.com/weirhq/weir/internal/rpc/callinfo"
)

type admissionKey struct{}

func (a *admission) attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, admissionKey{}, a)
}

// Settle replaces the estimate of the request in ctx with its true cost. Whatever used
// leaves out stays as it was charged. It needs Config.Corrections.
//
// A request can be settled or refunded once, also after it has ended or was cancelled; repeating
// a call that failed is safe. Both calls may wait for other regions. If the request's check got
// no answer, nothing is refunded and only the cost above the estimate is charged.
func Settle(ctx context.Context, used Cost) error {
	return correct(ctx, func(ctx context.Context, node nodeapi.Corrector, a *admission) error {
		_, err := node.Settle(ctx, a.settlement(used))
		return err
	})
}

// Refund returns everything that the request in ctx was charged. See Settle for the conditions.
func Refund(ctx context.Context) error {
	return correct(ctx, func(ctx context.Context, node nodeapi.Corrector, a *admission) error {
		if a.res == nil {
			return nil
		}
		_, err := node.Refund(ctx, a.refund())
		return err
	})
}

// RefundPortion returns a part of what the request in ctx was charged, as Config.Refund does.
// See Settle for the conditions.
func RefundPortion(ctx context.Context, portion Portion) error {
	switch portion {
	case RefundNothing:
		return nil
	case RefundUnits:
		return refundUnits(ctx)
	case RefundAll:
		return Refund(ctx)
	case RefundQuotas:
		return refundQuotas(ctx)
	}
	return fmt.Errorf("the portion %d is unknown; use RefundNothing, RefundUnits, RefundQuotas or RefundAll", portion)
}

func refundUnits(ctx context.Context) error {
	free := Cost{Units: map[string]int64{}}
	if a, ok := ctx.Value(admissionKey{}).(*admission); ok {
		if len(a.check.GetCosts()) == 0 {
			return nil
		}
		for unit := range a.check.GetCosts() {
			free.Units[unit] = 0
		}
	}
	return Settle(ctx, free)
}

func refundQuotas(ctx context.Context) error {
	return correct(ctx, func(ctx context.Context, node nodeapi.Corrector, a *admission) error {
		if a.res.GetReceipt() == "" { // no quota was charged, or no node answered
			return nil
		}

		r := a.refund()
		r.QuotasOnly = true
		r.Attributes = maps.Clone(r.GetAttributes())
		r.Attributes[stage.Attribute] = stage.Quotas

		_, err := node.Refund(ctx, r)
		if invalid(err) && strings.Contains(err.Error(), stage.Attribute) {
			return fmt.Errorf("the node cannot refund quotas only; upgrade it: %w", err)
		}
		return err
	})
}

func (a *admission) refund() *weirv1.RefundRequest {
	return &weirv1.RefundRequest{
		Attributes: a.check.GetAttributes(), Cost: a.check.Cost, Costs: a.check.GetCosts(),
		RequestId: a.check.GetHolder(), CheckedAtMs: a.res.GetCheckedAtMs(), Receipt: a.res.GetReceipt(),
	}
}

func (a *admission) settlement(used Cost) *weirv1.SettleRequest {
	charged := func(estimate, cost int64) int64 {
		if a.res == nil { // the estimate may not have been charged, so none of it comes back
			return min(estimate, cost)
		}
		return estimate
	}
	s := &weirv1.SettleRequest{
		Attributes: a.check.GetAttributes(), Estimates: map[string]int64{}, Costs: used.Units,
		RequestId: a.check.GetHolder(), CheckedAtMs: a.res.GetCheckedAtMs(), Receipt: a.res.GetReceipt(),
	}
	if used.Plain != nil {
		s.Estimate, s.Cost = charged(*cmp.Or(a.check.Cost, new(int64(1))), *used.Plain), *used.Plain
	}
	for unit, cost := range used.Units {
		s.Estimates[unit] = charged(a.check.GetCosts()[unit], cost)
	}
	return s
}

// correct sends a correction, and once more if that fails. The request id makes the repeat harmless.
func correct(ctx context.Context, send func(context.Context, nodeapi.Corrector, *admission) error) error {
	a, ok := ctx.Value(admissionKey{}).(*admission)
	if !ok {
		return errors.New("the context holds no check; set Config.Corrections and pass the request's context")
	}
	node, ok := a.node.(nodeapi.Corrector)
	if !ok {
		return fmt.Errorf("the node (%T) has no Settle and Refund methods", a.node)
	}
	if a.corrected.Swap(true) {
		return errors.New("the request is already settled or refunded")
	}
	if a.outgoing {
		ctx = callinfo.Hide(ctx)
	}

	attempt := func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), correctionTimeout)
		defer cancel()
		return send(ctx, node, a)
	}
	err := attempt()
	if err != nil && !invalid(err) {
		err = attempt()
	}
	a.corrected.Store(err == nil)
	return err
}
