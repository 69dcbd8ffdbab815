// Package copies calls the three places that keep a usage record: this region's store, the other
// regions and the ledger. It bounds those calls and knows who answers, but never decides what to send.
package copies

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/optional"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/observe"
	"github.com/weirhq/weir/regional/internal/records/known"
)

// Backend holds this region's copies.
type Backend interface {
	Take(ctx context.Context, groups ...[]quota.Entry) ([][]quota.Result, error)
	UpdateRecord(ctx context.Context, u quota.Update) (quota.Copy, error)
	ScanRecords(ctx context.Context, visit func(quota.Copy)) error
}

// Peers reaches the copies of other regions.
type Peers interface {
	// SyncQuotas returns a result for each record.
	SyncQuotas(ctx context.Context, region string, usage []quota.Usage) []report.Result[quota.Record]
	// AllSupportLives reports whether all nodes and coordinators have wire.FeatureLives.
	// Routine usage and overdrafts need that.
	AllSupportLives() bool
	// MayExpireUnused reports whether all nodes of this region restore the expiry of a record that gets usage.
	MayExpireUnused() bool
}

// LedgerClient reaches the durable copies.
type LedgerClient interface {
	Safeguards
	// HasLedger reports whether ReportUsage may be called.
	HasLedger() bool
	ReportUsage(ctx context.Context, usage []quota.Usage) ([]quota.Record, error)
}

// Safeguards protect the usage that the ledger lacks. Without a ledger, they do nothing.
type Safeguards interface {
	optional.HeldUsage
	optional.HeldCorrections
	// ScanCanWait reports whether the ledger knows that no node of the region has left usage to a scan.
	ScanCanWait() bool
	// Leave takes what a node that stops may not have reported, and reports whether that is now safe.
	Leave(ctx context.Context, usage []quota.Usage) bool
}

// Config holds the dependencies of All.
type Config struct {
	Self    *cluster.Self
	Work    *background.Group
	Metrics *observe.Metrics
	Recent  *known.Recent
	// Store and Reports may be nil; see records.Config.
	Store   Backend
	Reports report.Store
	Peers   Peers
	Ledger  LedgerClient
}

// All is the copies as one node reaches them.
type All struct {
	Store   *Store
	Regions *Regions
	Ledger  *Ledger
}

// New makes no call.
func New(c Config) *All { return &All{newStore(&c), newRegions(&c), newLedger(&c)} }

// HasOthers reports whether a record that this region lacks can exist elsewhere.
func (a *All) HasOthers() bool { return len(a.Regions.All()) > 1 || a.Ledger.Exists() }

// OthersAnswer reports whether the ledger or another region has answered its last call.
func (a *All) OthersAnswer() bool {
	answers := func(region string) bool { return region != a.Regions.self.Region && !a.Regions.IsSilent(region) }
	return a.Ledger.Answers() || slices.ContainsFunc(a.Regions.All(), answers)
}

// StoreMayLackSyncs reports whether some region has not answered since the store's last outage, or the start of this node.
// If that region's store has failed in turn, only the ledger has what it spent during the outage.
func (a *All) StoreMayLackSyncs() bool {
	self := a.Regions.self
	return a.Ledger.Answers() && slices.ContainsFunc(a.Regions.All(), func(region string) bool {
		answered := self.Health(region).Records.AnsweredAt()
		return region != self.Region && (answered.IsZero() || a.Store.FailedWithin(time.Since(answered)))
	})
}
