// Package stage names the two checks of a request that is limited both before and after
// authentication. Each rate limit and quota belongs to one stage, so it charges the request once.
//
// A concurrency limit by address needs both. Only the first check can hold a slot during
// authentication, and only the second can release one if the first is a gateway's. The second check
// does not say who made the first, so each stage counts its own slots against the whole limit.
package stage

import "strings"

// Attribute holds the stage of a check. Every policy applies to a check without it.
const Attribute = "weir.stage"

// The values of Attribute.
const (
	// Address selects the limits that need nothing but the caller's address and the route.
	Address = "address"
	// Plan selects all other policies.
	Plan = "plan"
)

// Both is the stage of a concurrency limit by address. It is no value of Attribute.
const Both = "both"

// Quotas is the value of Attribute that the middleware of release 0.12.0 sends with a Refund's quotas_only. A node drops it.
const Quotas = "quotas"

// AddressSlots ends the key under which a policy of Both counts the slots of address checks.
const AddressSlots = "#address"

// IsAddressSlots reports whether a limit's key ends in AddressSlots.
func IsAddressSlots(key string) bool { return strings.HasSuffix(key, AddressSlots) }

// Counts are the checks of each stage.
type Counts struct{ Address, Plan int64 }
