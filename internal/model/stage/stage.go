// Package stage names the two checks of a request that is limited both before and after
// authentication. Each policy belongs to one stage, so the request is charged to it once.
package stage

// Attribute holds the stage of a check. Every policy applies to a check without it.
const Attribute = "weir.stage"

// The values of Attribute.
const (
	// Address selects the rate limits that need nothing but the caller's address and the route.
	Address = "address"
	// Plan selects all other policies.
	Plan = "plan"
)

// Counts are the checks of each stage.
type Counts struct{ Address, Plan int64 }
