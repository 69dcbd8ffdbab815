// Package extra lists what Redis offers beyond a store in memory, and what a limiter offers to the node around it.
package extra

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/activity"
	"github.com/weirhq/weir/internal/model/denial"
	"github.com/weirhq/weir/internal/model/flood"
	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/internal/model/stage"
	"github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/quota"
)

// Store holds the abilities that only the store of package lua has. In memory, all are nil.
type Store struct {
	Homes   home.Store
	Reports report.Store
	Lives   func(context.Context) report.Lives
	// Claim marks the store as used by an installation, unless another uses it, and returns the one that does.
	// The mark lasts 15 s. An empty installation only reads it.
	Claim func(ctx context.Context, installation string) (owner string, err error)
	// MarkedRegion returns the region whose nodes have used the store in the last 15 s, if any.
	MarkedRegion func(context.Context) (string, error)
	// Clusters tells the store's users apart by their secret, and Sources by where their policies come from.
	Clusters, Sources Marks
	Health            Health
	// SharedBy tells the store how to count the nodes that use it, whose load it must not take for an outage.
	SharedBy func(nodes func() int)
}

// Marks notes for 15 s that a node with a mark uses the store, and returns the marks of all that do.
type Marks func(ctx context.Context, own string) ([]string, error)

// Passwords return the current passwords of a store, in place of the fixed ones. lua.Options holds them. Each may be nil.
type Passwords struct{ Redis, Sentinel func() string }

// Health knows which shards of a store are down, whether or not checks arrive.
type Health interface {
	// Watch probes the shards until ctx ends.
	Watch(ctx context.Context)
	// Shards returns the result of the last probes, by address. It does not wait for the store.
	Shards() []Shard
}

// Shard is a primary of the store.
type Shard struct {
	Addr string
	// Outage is nil while the shard is up.
	Outage *Outage
}

// Outage is an unbroken series of failed probes.
type Outage struct {
	Since time.Time
	// Err is that of the last probe.
	Err error
}

// Calls are what a limiter further offers to its own node and to others.
type Calls struct {
	SyncQuotas func(context.Context, report.Timing, []quota.Usage) []report.Result[quota.Record]
	Charge     func([]outage.Charge)
	Holder     outage.Holder
	// SetMaxHeld bounds the held records and corrections, in place of the memory limit. Simulations call it.
	SetMaxHeld func(int)
	// LeaseAfter sets how many quick checks of a limit go to the store before its lease is used.
	// Simulations call it, to meet leases without a heavy load.
	LeaseAfter func(checks int64)
	// Demand is Limiter.Demand in two parts: the tokens that shares follow, and those of the other denied checks.
	Demand func() (steering, excess map[string]float64)
	// Activity counts the checks for the history of traffic.
	Activity activity.Source
	// SharedAddresses returns, by policy id, the few private addresses that nearly all checks have.
	SharedAddresses func() map[string][]string
	// LeasedWithID counts the checks of each leased policy that had a request id, for the time that Traffic covers.
	LeasedWithID func() map[string]int64
	// Stages counts the checks of each stage, for the same time.
	Stages func() stage.Counts
	// Flooded reports whether a check with these attributes would meet a limit that keeps denying.
	Flooded func(attributes map[string]string) (flood.Rank, bool)
	// KeepDenials passes each denial to add, which must not block. Call it before the first check.
	KeepDenials func(add func(denial.Event))
	// SampleSubjects is SampleKeys by subject, with blocks and unlimited policies.
	SampleSubjects func(context.Context, time.Duration) []*subject.Traffic
	// LargeRecords lists usage records with very many writers.
	LargeRecords func() []report.LargeRecord
	// UnmatchedCorrections counts the calls of Settle and Refund that no policy counted.
	UnmatchedCorrections interface{ Inc() }
}
