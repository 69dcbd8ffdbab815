package report

import (
	"time"

	"github.com/weirhq/weir/quota"
)

const (
	// EarlierRegion stands for the system that counted before Weir. No node runs in it.
	EarlierRegion = "(earlier)"
	// EarlierWriter has that system's usage in a record. Only the ledger changes its counts.
	EarlierWriter = EarlierRegion + "@0"
)

// EarlierUsage is what a customer has used of a meter before Weir counted.
type EarlierUsage struct {
	Meter string
	// Attributes are those of a check, including the directory's.
	Attributes map[string]string
	Used       int64
	// AsOf selects the period, so that a late repeat cannot reach the next one.
	AsOf   time.Time
	DryRun bool

	Author  string
	Message string
}

// Entered says where an EarlierUsage is stored.
type Entered struct {
	Account quota.Account
	// Previous is the amount that it has replaced.
	Previous int64
	// PendingRegions did not answer. They receive the usage with their next report.
	PendingRegions []string
}
