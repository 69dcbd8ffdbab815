// Package mark holds the fields of released types that are for Weir's own use.
package mark

// Charge describes the record that a charge met. The zero value, which other stores give, has every check synced.
type Charge struct {
	// Writer is the region's writer, whose counts the receipt has. It is empty while the record is not stored.
	Writer string
	// Routine says that the record is compared, that only this region has charged it, and that it has the terms of the check.
	Routine bool
	// Queued says of a routine record that it had usage which neither the ledger nor another region knew.
	// The node that charged that usage has queued the record.
	Queued bool
	// Outdated says that the record awaits a comparison, because only other regions had charged it when its limit fell.
	Outdated bool
	// Given is Record.Granted plus Record.Waived, which only grows. It is nil unless the store has refused the charge.
	Given *int64
}

// Wanted is what Weir's own limiter asks for in a quota.Charge or a quota.Correction.
type Wanted struct {
	// Marks are added to the receipt. Other callers get none, so that their receipts stay comparable.
	Marks bool
	// Overdraft admits one cost beyond the region's allowance, unless the charge is Cautious. See docs/design/quota-records.md.
	Overdraft bool
	// Uncut has a correction fail if it returns more than the known usage.
	Uncut bool
	// Recover, unless 0, is the part of a return that goes to the overflow quota, whatever the record says.
	Recover int64
	// Held is the sum of the corrections that nodes hold. A charge counts it as usage.
	Held int64
	// Probe has the scripts refuse a charge, so that it only shows whether Redis answers.
	Probe bool
}

// Update is what Weir's own limiter adds to a quota.Update. It tells whose usage a decider's charge is, which decides overdrafts.
type Update struct {
	// Asked is what a decider has charged for this region. That is no usage elsewhere.
	Asked int64
	// Served says that this region, as the decider, has charged another region's check. That is usage elsewhere.
	Served bool
	// ExpireUnused shortens the life of a record whose charges were all taken back, because their checks were denied.
	ExpireUnused bool
}

// Verdict is what Weir's own API reads from a regional.Verdict.
type Verdict struct {
	// Capped says that the limit is the customer's own cap.
	Capped bool
	// Unchecked says that onStoreFailure: closed denied the request.
	Unchecked bool
	// Whole says that onStoreFailure: local decided from the whole limit in the node's memory.
	Whole bool
}

// Generations holds, by policy id, what an index adds to the keys of rate limits that were filled; see package fill.
type Generations map[string]string
