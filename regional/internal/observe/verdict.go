package observe

import "github.com/weirhq/weir/quota"

// The sources of a verdict.
const (
	ByStore      = "store"
	ByBorrowed   = "borrowed"
	ByHome       = "home"
	ByLease      = "lease"
	ByFailure    = "failure-mode"
	ByDeadline   = "deadline"
	ByMissingKey = "missing-key"
)

// Verdict is the decision of one limit.
type Verdict struct {
	*quota.Limit
	Allowed bool
	Source  string
	// Attributes that the limit matched.
	Attributes map[string]string
}
