package regional

import (
	"cmp"
	"context"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/observe"
	"github.com/weirhq/weir/regional/internal/tokens"
)

// regionStores reaches the store of any region: its own directly, and the others through their nodes.
type regionStores struct {
	self    *cluster.Self
	store   *storeCapabilities
	peers   *peerCapabilities
	tokens  *tokens.Bank
	metrics *observe.Metrics
}

func (rs *regionStores) takeIn(ctx context.Context, region string, entries ...quota.Entry) ([]quota.Result, error) {
	if region == rs.self.Region {
		return rs.takeHere(ctx, entries)
	}
	results, err := rs.peers.get().Take(ctx, region, entries)
	rs.metrics.Asked(region, err)
	return results, err
}

func (rs *regionStores) removeIn(ctx context.Context, region string, entries ...quota.Entry) error {
	if region == rs.self.Region {
		return rs.removeHere(ctx, entries)
	}
	return rs.peers.get().Give(ctx, region, entries)
}

func (rs *regionStores) takeHere(ctx context.Context, entries []quota.Entry) ([]quota.Result, error) {
	results, err := rs.store.get().Take(take.Divisible(ctx), entries)
	return results[0], err
}

func (rs *regionStores) removeHere(ctx context.Context, entries []quota.Entry) error {
	errs := make([]error, len(entries))
	background.Parallel(entries, func(i int, e quota.Entry) {
		errs[i] = rs.store.get().Give(ctx, e.Key, e.Member)
		if e.Member == "" && !quota.IsRequestKey(e.Key) {
			rs.tokens.NotifyRegion(ctx, tokens.Notice{Key: e.Key, Reset: true})
		}
	})
	return cmp.Or(errs...)
}
