package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
)

// Peers reaches the other nodes. Its lists hold live nodes and their regions, including this one.
type Peers interface {
	Regions() []string
	// Nodes of this region.
	Nodes() []string
	// Borrow calls Limiter.Borrow on a node of this region.
	Borrow(ctx context.Context, node string, l quota.Loan) (Borrowed, error)
	// Lend, Take and Give call the Limiter's methods on any node of another region.
	Lend(ctx context.Context, region string, l quota.Loan) (moved, left float64, err error)
	Take(ctx context.Context, region string, entries []quota.Entry) ([]quota.Result, error)
	Give(ctx context.Context, region string, entries []quota.Entry) error
}

// RegionPeers is Peers with further calls to other regions, each to the Limiter's method
// of the same name. Estimates, refunds of log entries and quotas across regions need them.
type RegionPeers interface {
	Transfer(ctx context.Context, region string, t Transfer) (Level, error)
	FreeNewest(ctx context.Context, region, key string, window time.Duration) (bool, error)
	SyncQuota(ctx context.Context, region string, u quota.Usage) (quota.Record, error)
	DecideQuota(ctx context.Context, region string, r QuotaRequest) (QuotaDecision, error)
}

// CorrectionPeers is Peers that can call Limiter.CorrectQuota in another region. Without it, or
// if the call returns errors.ErrUnsupported, each region corrects its own copy of a record.
type CorrectionPeers interface {
	CorrectQuota(ctx context.Context, region string, c quota.Correction) (quota.Corrected, error)
}

// NeighbourPeers is Peers with calls that concern the memory of one node in this region.
type NeighbourPeers interface {
	TransferLocal(ctx context.Context, node string, t Transfer) (Level, error)
	Forget(ctx context.Context, node string, n Notice) error
}

// Take decides limits whose home is this region.
func (l *Limiter) Take(ctx context.Context, entries []quota.Entry) ([]quota.Result, error) {
	return l.stores.ServeTake(ctx, entries)
}

// Give removes members from sets whose home is this region. An entry without a member resets its key.
func (l *Limiter) Give(ctx context.Context, entries []quota.Entry) error {
	l.adjuster.ReleaseFromMemory(ctx, entries)
	return l.stores.Remove(ctx, l.self.Region, entries...)
}

// FreeNewest removes the newest entry of a sliding log whose home is this region.
func (l *Limiter) FreeNewest(ctx context.Context, key string, window time.Duration) (bool, error) {
	return l.stores.FreeNewest(ctx, l.self.Region, key, window)
}
