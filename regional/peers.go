package regional

import (
	"cmp"
	"context"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/hidden"
	"github.com/weirhq/weir/internal/model/extra"
	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/tokens"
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

// callsField offers the calls that are no part of this package's API to the server of calls between nodes.
type callsField = hidden.Field[extra.Calls[Transfer, Level]]

// Take decides limits whose home is this region.
func (l *Limiter) Take(ctx context.Context, entries []quota.Entry) ([]quota.Result, error) {
	results, err := l.Store.Take(take.Divisible(ctx), entries)
	return results[0], err
}

// Give removes members from sets whose home is this region. An entry without a member resets its key.
func (l *Limiter) Give(ctx context.Context, entries []quota.Entry) error {
	errs := make([]error, len(entries))
	background.Parallel(entries, func(i int, e quota.Entry) {
		errs[i] = l.Store.Give(ctx, e.Key, e.Member)
		if e.Member == "" && !quota.IsRequestKey(e.Key) {
			l.tokens.NotifyRegion(ctx, tokens.Notice{Key: e.Key, Reset: true})
		}
	})
	return cmp.Or(errs...)
}

func (l *Limiter) takeIn(ctx context.Context, region string, entries ...quota.Entry) ([]quota.Result, error) {
	if region == l.Region {
		return l.Take(ctx, entries)
	}
	results, err := l.Peers.Take(ctx, region, entries)
	l.metrics.Asked(region, err)
	return results, err
}

func (l *Limiter) removeIn(ctx context.Context, region string, entries ...quota.Entry) error {
	if region == l.Region {
		return l.Give(ctx, entries)
	}
	return l.Peers.Give(ctx, region, entries)
}
