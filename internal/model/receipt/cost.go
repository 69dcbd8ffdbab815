package receipt

import "slices"

// Cost is the kind of amount that a check charged to a meter. The amount itself would need
// a further field, and older nodes refuse a receipt that has one.
type Cost uint8

// The kinds of cost. Receipts store these numbers.
const (
	// CostUnknown is in the receipts of releases up to 0.8.0.
	CostUnknown Cost = iota
	// CostNothing is a cost of 0 of a policy with a unit. Releases up to 0.11.0 also write it for CostZero.
	CostNothing
	// CostOne is the default cost of a check.
	CostOne
	// CostSeveral is a higher cost without a unit.
	CostSeveral
	// CostInUnit is any cost above 0 of a policy with a unit.
	CostInUnit
	// CostZero is a cost of 0 without a unit.
	CostZero
)

// CostOf returns what a check's costs are to a policy with this unit, which may be empty.
func CostOf(unit string, cost int64, costs map[string]int64) Cost {
	switch {
	case unit != "" && costs[unit] > 0:
		return CostInUnit
	case unit != "":
		return CostNothing
	case cost == 0:
		return CostZero
	case cost == 1:
		return CostOne
	}
	return CostSeveral
}

// Shows reports whether a text is the receipt of a check that charged a meter one of these costs.
func Shows(text string, costs ...Cost) bool {
	r, err := Parse(text)
	return err == nil && slices.ContainsFunc(r.Entries, func(e Entry) bool { return slices.Contains(costs, e.Cost) })
}
