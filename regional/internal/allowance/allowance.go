// Package allowance says how much of a quota a region may spend before the other regions must know of it.
// docs/design/quota-records.md has the reasons. The scripts in package lua apply the same rules in Redis.
package allowance

// Each threshold divides an amount, so 100 stands for 1 %. The two are independent of each other,
// but each must equal its namesake in lua/routine.lua, also on the nodes of older releases.
const (
	// SyncDivisor divides what is left of a quota. A change of that size is synced with the other
	// regions at once, and smaller usage can be routine, which they do not hear of.
	// All uses must agree, because an overdraft assumes that no more than this is unheard of,
	// and a script leaves the sync to the node that finds the threshold reached.
	SyncDivisor = 100

	// UncomparedDivisor divides the limit. A region admits that much from a new record until it has
	// compared the record with its other copies, since Redis may have lost an earlier one.
	// Stores and leases must agree, because a lease admits checks in the store's place.
	UncomparedDivisor = 100
)

// Of returns the largest cost that a region may admit by itself. It is negative after an overdraft.
// left is what remains of the quota, and unagreed is the usage that not all regions are known to have seen.
//
// Each region may spend an equal fraction of what was left when all last agreed.
// fits_allowance in lua/routine.lua is the same rule.
func Of(left, unagreed int64, regions int) int64 {
	n := int64(max(1, regions))
	leftWhenAgreed := left + unagreed

	fraction := leftWhenAgreed / n
	if leftWhenAgreed%n < 0 { // round down, so that an overspent quota allows nothing
		fraction--
	}
	return fraction - unagreed
}

// LeftNeeded is the inverse of Of after a sync: the least that must be left for a cost to fit the allowance.
func LeftNeeded(cost int64, regions int) int64 { return cost * int64(regions) }
