// Package bill holds the types with which an admin corrects a period's included amount.
package bill

import (
	"time"

	"github.com/weirhq/weir/quota"
)

// Inclusion replaces the included amount of a record, which can only grow. Only the ledger has it.
type Inclusion struct {
	// Amount is what an admin set or kept, and At is when.
	Amount quota.Amount `json:"amount"`
	At     time.Time    `json:"at"`
	// InForce is what a check included at that time. Further checks like it change nothing.
	InForce quota.Amount `json:"inForce"`
	// Raised is the highest amount of the later checks under other limits, if it exceeds Amount.
	Raised *quota.Amount `json:"raised,omitempty"`
}

// Included returns the amount that the bill goes by.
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

// Correction selects one customer's row, or else the rows of a meter that include too much.
type Correction struct {
	Meter    string
	Customer []string
	// Period is empty for each customer's current one.
	Period string
	// Without Amount or Keep, rows that include too much get the amount of their plan.
	Amount *int64
	Keep   bool

	DryRun          bool
	Author, Message string
}
