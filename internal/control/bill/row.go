package bill

import (
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/quota"
)

// MaxAmount keeps a record's sums exact in the floating-point numbers of Redis scripts.
const MaxAmount int64 = 1e15

// reportMargin is the time allowed for the last reports of a period to arrive.
const reportMargin = time.Minute

// Row is the part of a ledger's entry that decides its bill.
type Row struct {
	Account quota.Account
	Record  quota.Record
	Unit    string
	// Planned is nil if it is not known, or not worked out yet.
	Planned *Planned
	// Inclusion is nil unless an admin has set the amount.
	Inclusion *Inclusion
}

// Planned is the lowest quota of a customer's plan.
type Planned struct {
	quota.Plan
	// At is when it was worked out.
	At time.Time `json:"at"`
	// Late says that it follows the latest check, since the row arrived after its period's end.
	Late bool `json:"late,omitempty"`
	// Parting says that it was stored in a running period, before the row lost its customer.
	// It counts only while the row has neither a customer nor a later check.
	Parting bool `json:"parting,omitempty"`
}

// Inclusion is an admin's amount. Only the ledger has it.
type Inclusion struct {
	// Amount is what an admin set or kept, and At is when.
	Amount quota.Amount `json:"amount"`
	At     time.Time    `json:"at"`
	// InForce is the planned amount of that time, which Amount replaces.
	InForce quota.Amount `json:"inForce"`
	// Raised is the highest amount of the later checks under other limits, if it exceeds Amount.
	Raised *quota.Amount `json:"raised,omitempty"`
}

// Included returns the amount that the bill goes by.
func (r *Row) Included() quota.Amount { return higher(r.least(), r.checked()) }

// least returns what the row includes whenever its checks ran.
func (r *Row) least() quota.Amount {
	set := r.Inclusion
	switch {
	case set == nil && r.Planned == nil:
		return quota.Amount{}
	case set == nil:
		return r.Planned.Amount
	case r.Planned == nil, r.Planned.Amount == set.InForce:
		return set.Amount
	}
	return higher(set.Amount, r.Planned.Amount)
}

// checked returns the highest amount of the admitted checks that no admin has replaced.
func (r *Row) checked() quota.Amount {
	switch {
	case r.Inclusion != nil:
		return r.Inclusion.Included()
	case r.Record.Included != nil:
		return *r.Record.Included
	}
	return lowest(r.latest()).Amount
}

// Overage returns the usage beyond the included amount, the top-ups and the waived usage.
func (r *Row) Overage() int64 { return r.overageBeyond(r.Included()) }

func (r *Row) overageBeyond(included quota.Amount) int64 {
	if included.Unlimited {
		return 0
	}
	return max(0, -r.Record.Remaining(included.Limit))
}

// ToReview reports whether a check under a larger limit than the plan's has lowered the overage.
func (r *Row) ToReview() bool { return r.Planned != nil && r.PlannedOverage() > r.Overage() }

// PlannedOverage returns the overage without that check. The row must have a planned amount.
func (r *Row) PlannedOverage() int64 { return r.overageBeyond(r.least()) }

// Ended reports whether the period was over at a time.
func (r *Row) Ended(now time.Time) bool { return !r.Account.End.IsZero() && !r.Account.End.After(now) }

// Final reports whether the period no longer accepted corrections at a time.
func (r *Row) Final(now time.Time) bool {
	expiry, expires := r.Account.Expires()
	return expires && now.After(expiry.Add(reportMargin))
}

// closed reports whether the stored planned amount is that of the period's end.
func (p *Planned) closed() bool { return p != nil && !p.Parting }

// keepsPartingPlan reports whether a row without a customer goes by its stored planned amount.
func (r *Row) keepsPartingPlan() bool {
	return r.Planned != nil && r.Planned.Parting && !r.Record.Terms.At.After(r.Planned.At)
}

func (r *Row) setByAdmin() bool { return r.Inclusion != nil && r.Included() == r.Inclusion.Amount }

// latest returns the quotas of the latest check, or else the one that a top-up named.
func (r *Row) latest() []quota.Plan {
	if r.Record.Terms.Known() {
		return r.Record.Terms.Plans
	}
	return []quota.Plan{PlanOf(&r.Account)}
}

// Included returns the admin's amount, or that of a later check.
func (i *Inclusion) Included() quota.Amount {
	if i.Raised != nil {
		return *i.Raised
	}
	return i.Amount
}

// Admitted returns the inclusion after an admitted check, so that a later upgrade counts as usual.
func (i *Inclusion) Admitted(t quota.Terms) *Inclusion {
	if !t.Known() || !t.At.After(i.At) {
		return i
	}

	amount := t.Included()
	if amount == i.InForce || !i.Included().Less(amount) {
		return i
	}

	raised := *i
	raised.Raised = &amount
	return &raised
}

// PlanOf returns the quota that an account names.
func PlanOf(a *quota.Account) quota.Plan {
	return quota.Plan{Policy: a.Policy, Amount: quota.Amount{Limit: a.Limit, Unlimited: a.Unlimited}}
}

// lowest returns the quota that sets what some include together. There must be one.
func lowest(plans []quota.Plan) quota.Plan {
	amount := quota.Terms{Plans: plans}.Included()
	return plans[slices.IndexFunc(plans, func(p quota.Plan) bool { return p.Amount == amount })]
}

func higher(a, b quota.Amount) quota.Amount {
	if a.Less(b) {
		return b
	}
	return a
}

func customerText(values []string) string { return strings.Join(values, "\x00") }

// Units returns an amount as exports show it: nil if it is unlimited.
func Units(a quota.Amount) *int64 {
	if a.Unlimited {
		return nil
	}
	return &a.Limit
}
