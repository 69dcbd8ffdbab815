// Package finish reads the checks of a call of Finish, for the node that serves it and for the client that sends it.
// Package ending has the rules of the bill.
package finish

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/ending"
	"github.com/weirhq/weir/quota"
)

const maxStatus = 599

// Corrects reports whether c can change what its check has charged.
func Corrects(c *weirv1.FinishedCheck) bool {
	return Settles(c) || Refunds(c) || MayBeUnbilled(c) || c.GetUndecided()
}

// Settles reports whether c has a true cost.
func Settles(c *weirv1.FinishedCheck) bool { return c.Cost != nil || len(c.GetCosts()) > 0 }

// Refunds reports whether c asks for a refund.
func Refunds(c *weirv1.FinishedCheck) bool {
	return c.GetRefund() != weirv1.RefundScope_REFUND_SCOPE_UNSPECIFIED
}

// MayBeUnbilled reports whether c has an answer that a quota may not bill.
func MayBeUnbilled(c *weirv1.FinishedCheck) bool {
	return c.GetReplayed() || c.GetStatus() >= http.StatusMultipleChoices
}

// Validate returns a quota.ErrInvalid for fields that are missing, or contradict each other.
func Validate(c *weirv1.FinishedCheck) error {
	if err := validate(c); err != nil {
		return fmt.Errorf("%w: %w", quota.ErrInvalid, err)
	}
	return nil
}

func validate(c *weirv1.FinishedCheck) error {
	_, known := weirv1.RefundScope_name[int32(c.GetRefund())]
	status := c.GetStatus()
	switch {
	case status != 0 && (status < http.StatusContinue || status > maxStatus):
		return fmt.Errorf("status: %d is no HTTP status; send 100 to %d, also for a gRPC code, or leave it out", status, maxStatus)
	case c.GetRequestId() == "" && Corrects(c):
		return errors.New("request_id: is missing, so a repeat would be applied twice; send an id of this request, such as its holder")
	case !known:
		return fmt.Errorf("refund: %d is unknown; use REFUND_SCOPE_QUOTAS or REFUND_SCOPE_ALL", c.GetRefund())
	case Refunds(c) && Settles(c):
		return errors.New("refund: cannot be combined with cost or costs; send the refund or the true cost")
	case c.GetUndecided() && c.GetReceipt() != "":
		return errors.New("undecided: the receipt shows that a node has decided the check; leave undecided out")
	case c.GetUndecided() && c.GetCheckedAtMs() == 0:
		return errors.New("checked_at_ms: is missing, but undecided needs it to select the period; send the time of the request")
	}
	return nil
}

// EndingOf returns what decides the bill of c.
func EndingOf(c *weirv1.FinishedCheck) *ending.Ending {
	e := &ending.Ending{
		Estimates: withPlain(c.GetEstimates(), cmp.Or(c.Estimate, new(int64(1)))), Costs: withPlain(c.GetCosts(), c.Cost), Refund: Refunds(c),
		Status: int(c.GetStatus()), Replayed: c.GetReplayed(), BillErrors: c.GetBillErrors(), Ticket: c.GetTicket() != "",
	}

	switch {
	case c.GetUndecided():
		e.Check = ending.Undecided
	case c.GetReceipt() != "":
		e.Check = ending.Receipted
	case e.Ticket && c.GetHolder() != "": // or its check has charged no quota. The ticket of a late charge has no holder
		e.Check = ending.Unanswered
	}
	return e
}

func withPlain(byUnit map[string]int64, plain *int64) map[string]int64 {
	if plain == nil {
		return byUnit
	}

	all := map[string]int64{"": *plain}
	maps.Copy(all, byUnit)
	return all
}

// RefundOf returns the refund that c asks for.
func RefundOf(c *weirv1.FinishedCheck) *weirv1.RefundRequest {
	return &weirv1.RefundRequest{
		Attributes: c.GetAttributes(), Cost: c.Estimate, Costs: c.GetEstimates(),
		RequestId: c.GetRequestId(), CheckedAtMs: c.GetCheckedAtMs(), Receipt: c.GetReceipt(),
		QuotasOnly: c.GetRefund() == weirv1.RefundScope_REFUND_SCOPE_QUOTAS,
	}
}

// SettlementOf returns the true costs of c. It leaves out the estimates that have none, so that they stay charged.
func SettlementOf(c *weirv1.FinishedCheck) *weirv1.SettleRequest {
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
