// Package mark holds the hidden fields of released types.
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
	// Outdated says that the charge lowers the limit of a record that only other regions have charged.
	Outdated bool
}

// Wanted is part of a quota.Charge whose receipt should have marks. Other callers get none, so that their receipts stay comparable.
type Wanted bool

// Generations holds, by policy id, what an index adds to the keys of rate limits that were filled; see package fill.
type Generations map[string]string
