// Package ending decides what a request costs, from how it has ended. The proxy and the
// middlewares only report the facts in Finish, so that all of them give the same bill.
package ending

import (
	"net/http"

	"github.com/weirhq/weir/quota"
)

// Ending is what a call of Finish says of one request.
type Ending struct {
	// Estimates and Costs are by unit. The plain cost has the unit "". Costs has only those that were reported.
	Estimates, Costs map[string]int64
	// Refund is the caller's own decision, which wins over the status.
	Refund bool

	// Status is that of the HTTP response, or 0 if there was none.
	Status int
	// Replayed says that the response repeated an earlier one.
	Replayed bool
	// BillErrors has the quotas without a bill field bill every status.
	BillErrors bool

	// Check says whether quotas were charged the estimates.
	Check Check
	// Ticket says that the call came with a ticket.
	Ticket bool
}

// Check is what is known of a request's check.
type Check uint8

// The values of Check.
const (
	// Unproven checks have no receipt. They may have timed out, or matched no quota at the time.
	Unproven Check = iota
	// Receipted checks have charged the quotas in their receipt.
	Receipted
	// Undecided checks have charged nothing.
	Undecided
	// Unanswered checks may not have reached a node, so no quota gives anything back.
	Unanswered
)

// QuotaExtra returns the units that a quota has yet to charge. They are negative for units to give back.
func (e *Ending) QuotaExtra(p *quota.Policy) int64 {
	estimate := e.Estimates[p.Unit]
	cost, reported := e.Costs[p.Unit]
	if !reported {
		cost = estimate
	}
	billed := e.bills(p)
	if e.Refund || !billed {
		cost = 0
	}

	switch {
	case e.Check == Undecided:
		return cost
	case e.Check == Unanswered:
		return max(0, cost-estimate)
	case e.Check == Unproven && !billed && !e.Refund && !e.Ticket: // clients send a status whether or not a quota was charged
		return 0
	}
	return cost - estimate
}

// Decides reports whether the call says what a quota's bill is, even if that is the estimate.
// A job's report does so for the request itself, or a second delivery that fails would refund it.
func (e *Ending) Decides(p *quota.Policy) bool {
	_, reported := e.Costs[p.Unit]
	return reported || e.Refund || !e.bills(p) || (e.Ticket && p.Unit == "")
}

// FollowsSettlement reports whether the estimate of a quota's unit is a true cost already, as when a middleware sends
// the status after a handler's Settle. The receipt then no longer says how much of it the plan and its credits have paid.
func (e *Ending) FollowsSettlement(p *quota.Policy) bool {
	cost, reported := e.Costs[p.Unit]
	return reported && cost == e.Estimates[p.Unit]
}

func (e *Ending) bills(p *quota.Policy) bool {
	_, reported := e.Costs[p.Unit]
	switch {
	case e.Replayed:
		return false
	case reported && e.Status < http.StatusInternalServerError, e.BillErrors && len(p.Bill) == 0:
		return true
	}
	return p.Bill.Includes(e.Status)
}

// RateLimitExtra returns what a rate limit gets of the units that a Settle or Refund would charge it.
// An error never lowers the charge, or a limit on wrong passwords would count none of them.
func (e *Ending) RateLimitExtra(units int64) int64 {
	switch {
	case e.Check == Undecided:
		return 0
	case e.Status >= http.StatusBadRequest && !e.Refund:
		return max(0, units)
	}
	return units
}

// ActsAsRefund reports whether a Refund with the call's id is its repeat. Otherwise a Settle is.
// A client sends those when its retry reaches a node that has no Finish.
func (e *Ending) ActsAsRefund() bool {
	return len(e.Costs) == 0 || (e.Status >= http.StatusInternalServerError && !e.BillErrors)
}
