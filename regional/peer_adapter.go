package regional

import (
	"context"
	"errors"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/optional"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/adapt"
	"github.com/weirhq/weir/regional/internal/observe"
	"github.com/weirhq/weir/regional/internal/records/decide"
	"github.com/weirhq/weir/regional/internal/stores"
	"github.com/weirhq/weir/regional/internal/tokens"
)

// peerAdapter presents Config.Peers to the internal packages. It adds to adapt.Peers the calls
// of this package's released interfaces, whose types those packages cannot import.
type peerAdapter struct {
	adapt.Peers
	config  *Config
	metrics *observe.Metrics
}

type homePeers = optional.HomePeers[Transfer, Level]

func (a *peerAdapter) Regions() []string { return a.config.Peers.Regions() }
func (a *peerAdapter) Nodes() []string   { return a.config.Peers.Nodes() }

// The calls of package stores.

func (a *peerAdapter) Take(ctx context.Context, region string, entries []quota.Entry) ([]quota.Result, error) {
	results, err := a.config.Peers.Take(ctx, region, entries)
	a.metrics.Asked(region, err)
	return results, err
}

func (a *peerAdapter) Give(ctx context.Context, region string, entries []quota.Entry) error {
	return a.config.Peers.Give(ctx, region, entries)
}

func (a *peerAdapter) FreeNewest(ctx context.Context, region, key string, window time.Duration) (bool, error) {
	if peers, ok := a.config.Peers.(RegionPeers); ok {
		return peers.FreeNewest(ctx, region, key, window)
	}
	return false, errors.ErrUnsupported
}

// The calls of package tokens.

func (a *peerAdapter) Transfer(ctx context.Context, region string, t tokens.Transfer) (tokens.Level, error) {
	if peers, ok := a.config.Peers.(homePeers); ok && t.From != "" { // From is set if the bucket can have a learned home
		level, reply, err := peers.Visit(ctx, region, exportTransfer(t), t.Message)
		a.metrics.Asked(region, err)
		return tokens.Level{Balance: level.Balance, Reply: reply, Share: level.Share}, err
	}

	level, err := a.transferOrLend(ctx, region, exportTransfer(t))
	a.metrics.Asked(region, err)
	return tokens.Level{Balance: level.Balance, Share: level.Share}, err
}

// transferOrLend falls back to Lend if the Peers, or the node that they reach, have no Transfer.
func (a *peerAdapter) transferOrLend(ctx context.Context, region string, t Transfer) (Level, error) {
	if peers, ok := a.config.Peers.(RegionPeers); ok {
		if level, err := peers.Transfer(ctx, region, t); !errors.Is(err, errors.ErrUnsupported) {
			return level, err
		}
	}

	moved, left, err := a.config.Peers.Lend(ctx, region, t.Loan())
	return Level{Balance: quota.Balance{Moved: moved, Left: left}, Share: 1 / float64(len(a.Regions()))}, err
}

func (a *peerAdapter) KeepHomes() bool {
	peers, ok := a.config.Peers.(homePeers)
	return ok && peers.KeepHomes()
}

func (a *peerAdapter) AllowOverdrafts() bool {
	peers, ok := a.config.Peers.(homePeers)
	return ok && peers.AllowOverdrafts()
}

func (a *peerAdapter) Borrow(ctx context.Context, node string, loan quota.Loan) (tokens.Borrowed, error) {
	b, err := a.config.Peers.Borrow(ctx, node, loan)
	return tokens.Borrowed(b), err
}

func (a *peerAdapter) TransferLocal(ctx context.Context, node string, t tokens.Transfer) (tokens.Level, error) {
	if peers, ok := a.config.Peers.(NeighbourPeers); ok {
		level, err := peers.TransferLocal(ctx, node, exportTransfer(t))
		return tokens.Level{Balance: level.Balance, Share: level.Share}, err
	}
	return tokens.Level{}, nil
}

func (a *peerAdapter) Forget(ctx context.Context, node string, n tokens.Notice) error {
	if peers, ok := a.config.Peers.(NeighbourPeers); ok {
		return peers.Forget(ctx, node, Notice(n))
	}
	return nil
}

// The calls of package records.

func (a *peerAdapter) SyncQuotas(ctx context.Context, region string, usage []quota.Usage) []report.Result[quota.Record] {
	// A single record is not sent in bulk, so that it can share a request with other calls.
	if peers, ok := a.config.Peers.(optional.BulkPeers); ok && len(usage) > 1 {
		return peers.SyncQuotas(ctx, region, usage)
	}

	peers, supported := a.config.Peers.(RegionPeers)
	results := make([]report.Result[quota.Record], len(usage))
	background.Parallel(usage, func(i int, u quota.Usage) {
		if supported {
			results[i].Value, results[i].Err = peers.SyncQuota(ctx, region, u)
		} else {
			results[i].Err = errors.ErrUnsupported
		}
	})
	return results
}

func (a *peerAdapter) DecideQuota(ctx context.Context, region string, r decide.Request) (decide.Decision, error) {
	if peers, ok := a.config.Peers.(RegionPeers); ok {
		d, err := peers.DecideQuota(ctx, region, QuotaRequest(r))
		return decide.Decision(d), err
	}
	return decide.Decision{}, errors.ErrUnsupported
}

func (a *peerAdapter) CorrectQuota(ctx context.Context, region string, c quota.Correction) (quota.Corrected, error) {
	peers, ok := a.config.Peers.(CorrectionPeers)
	if !ok {
		return quota.Corrected{}, errors.ErrUnsupported
	}

	result, err := peers.CorrectQuota(ctx, region, c)
	if !errors.Is(err, errors.ErrUnsupported) {
		a.metrics.Asked(region, err)
	}
	return result, err
}

// recordPeers adds the one call of package records that may also go to this region's store.
type recordPeers struct {
	*peerAdapter
	stores *stores.Regions
}

func (p recordPeers) PlaceMarker(ctx context.Context, region string, marker quota.Entry) {
	_, _ = p.stores.Take(ctx, region, marker)
}

// clusterView adds the policies in force to the lists of regions and nodes.
type clusterView struct {
	*peerAdapter
	policy func(id string) *quota.Policy
}

func (v *clusterView) Policy(id string) *quota.Policy { return v.policy(id) }
