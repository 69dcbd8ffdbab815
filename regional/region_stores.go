package regional

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/observe"
	"github.com/weirhq/weir/regional/internal/tokens"
)

// regionStores reaches the store of any region: its own directly, and the others through their nodes.
type regionStores struct {
	self     *cluster.Self
	store    *storeCapabilities
	peers    *peerCapabilities
	tokens   *tokens.Bank
	metrics  *observe.Metrics
	work     *background.Group
	removals removals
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

// takeAtFixedHome is takeIn for a check. If ctx ends first, it returns a take.LateError, and the call goes on until the timeout.
func (rs *regionStores) takeAtFixedHome(ctx context.Context, region string, entries []quota.Entry, timeout time.Duration) ([]quota.Result, error) {
	var results []quota.Result
	done, err := make(chan struct{}), background.ErrPanic // unless the call returns
	rs.work.Go(func() {
		defer close(done)
		calling, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		results, err = rs.takeIn(calling, region, entries...)
		rs.self.Health(region).Home.Note(err != nil && !errors.Is(err, take.ErrMigrating))
	})
	select {
	case <-done:
		return results, err
	case <-ctx.Done():
		return nil, &take.LateError{Err: ctx.Err(), Await: func(context.Context) ([]quota.Result, error) {
			<-done
			return results, err
		}}
	}
}

// returnLate returns the tokens and markers that this region's store took after another region was told that
// its call had failed. That region cannot know whether they were taken. It removes members of sets itself.
func (rs *regionStores) returnLate(late *take.LateError, entries []quota.Entry) {
	if results, err := late.Await(rs.work.Context()); err != nil || !allOK(results) {
		return
	}
	ctx, store := context.Background(), rs.store.get()
	for i := range entries { // after another failure, they refill
		switch e := &entries[i]; {
		case e.Cost == 0, e.Window > 0, e.Quota != nil:
		case quota.IsRequestKey(e.Key):
			_ = store.Give(ctx, e.Key, "")
		default:
			_, _, _ = store.Lend(ctx, quota.Loan{Key: e.Key, Capacity: e.Capacity, Refill: e.Refill, Want: -e.Cost, NotIntoDebt: true})
		}
	}
}

func allOK(results []quota.Result) bool {
	return !slices.ContainsFunc(results, func(r quota.Result) bool { return !r.OK })
}
