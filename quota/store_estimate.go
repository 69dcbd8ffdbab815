package quota

// Tracking relates a region's bucket to the whole limit. The zero value tracks nothing.
type Tracking struct {
	// Share of the limit that the bucket holds.
	Share float64
	// Regions that divide the limit.
	Regions int

	// StoresShare asks the store to keep CapacityShare with the tokens, and to adjust them when
	// it differs at the next call. Both are for Weir's own use, and other stores may ignore them.
	StoresShare bool
	// CapacityShare is the region's share without the refill that it has taken over from others.
	CapacityShare float64
}

// Enabled reports whether the bucket has an Estimate.
func (t Tracking) Enabled() bool { return t.Share > 0 }

// Estimate is what one region knows about the tokens of all regions. It is kept with
// the region's bucket, informs answers and never decides a check.
type Estimate struct {
	// Known is false when the bucket is not tracked.
	Known bool
	// Total left in all regions.
	Total float64
	// Unreported is what this region has spent and the others do not know yet.
	Unreported float64
	// Report is spending that the caller must now report to the other regions, negative for
	// refunds. It is due at a tenth of Total, and at least 1 % of the capacity, per region.
	// A refund is due once it exceeds the unreported spending by a token.
	Report float64
}

// Tally is a change to an Estimate. The zero value changes nothing.
type Tally struct {
	Kind   TallyKind
	Amount float64
}

// TallyKind says what the amount of a Tally means. The values are arguments of lend.lua.
type TallyKind string

// The kinds of Tally.
const (
	SpentHere      TallyKind = "here"      // reported when enough has accumulated
	CorrectedHere  TallyKind = "corrected" // like SpentHere, but reported at once
	SpentElsewhere TallyKind = "elsewhere" // the report of another region
	Measured       TallyKind = "measured"  // replaces the total
)

// Balance is the state of a bucket after a Loan.
type Balance struct {
	// Moved tokens, never negative.
	Moved float64
	// Left in the bucket; negative for a debt.
	Left     float64
	Estimate Estimate
}
