package records

import (
	"time"

	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/quota"
)

// Check is what a record has to learn of a check, beside its charge.
type Check struct {
	Account quota.Account
	Terms   quota.Terms
	// Admitted is about the whole check. Charged says that it also had a cost.
	Admitted, Charged bool
	// DeniedCost is the cost that did not fit, or 0. It will not fit while less than DeniedBelow is left.
	DeniedCost, DeniedBelow int64
	// DeniedGiven is the mark.Charge.Given that the denial met, or nil.
	DeniedGiven *int64
	// Left is the balance in the store; 0 if another copy decided.
	Left int64
	// Urgent has the record synced with the next batch.
	Urgent bool
	// Created says that the region had no record, and NewTerms that it had other plans before.
	Created, NewTerms bool
	// Unused says that the check had no cost and met no record, so that its terms do not count.
	Unused bool
	// Marks are those of the store's answer, if that decided.
	Marks mark.Charge
	// Alone says that the policy decides without waiting for other regions, which must therefore know all usage.
	Alone bool
}

// Charged has the node remember a charge that the store has made, whether or not its check is admitted.
func (k *Keeper) Charged(c *quota.Charge, receipt *quota.Receipt) { k.recent.sawCharge(c, receipt) }

// ChargeFailed takes note of the store's error for a charge, whether or not its check is admitted.
func (k *Keeper) ChargeFailed(c *quota.Charge, err error) { k.store.noteFailure(c.Account, err) }

// Checked queues the sync and the report of a record.
func (k *Keeper) Checked(c *Check) {
	if !k.HasOtherCopies() { // if that changes, a scan finds the record
		return
	}
	if c.Admitted && c.Terms.Known() && !c.Unused {
		k.recent.sawAdmission(&c.Account, &c.Terms)
	}
	if c.Marks.Routine && !c.Urgent && !c.Alone && c.DeniedCost == 0 && k.regions.AllSupportLives() {
		// A sync that waits for a silent region leaves the marks behind, and is not repeated.
		if c.Charged && (!c.Marks.Queued || k.regions.Partitioned()) {
			k.reporter.queueRoutine(c.Account, c.Left, time.Now())
		}
		return
	}
	j := jobFor(c.Account, c.Urgent)
	j.Denied, j.DeniedCost, j.deniedBelow, j.deniedLeft = c.DeniedCost > 0, c.DeniedCost, c.DeniedBelow, c.Left
	j.deniedGiven = c.DeniedGiven
	j.newTerms = c.NewTerms
	j.Record.Terms = c.Terms
	if c.Admitted {
		j.Record.Included = new(c.Terms.Included())
	}
	if j.Denied {
		k.Holder.reportDenial(j)
	}
	if c.Created && !c.Urgent {
		k.queues.firsts.add(j)
	} else {
		k.queues.syncs.add(j)
	}
}
