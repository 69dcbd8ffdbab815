package records

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/batch"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// syncRetryPause separates attempts to merge a record, which are safe to repeat.
const syncRetryPause = 50 * time.Millisecond

// exchanged is a record merged with the replies of all other regions, except the missing ones.
type exchanged struct {
	merged  quota.Record
	missing []string
}

// exchange sends records to all other regions and merges their replies into them. It does not wait
// for regions that failed their last sync, but still calls them, to learn when they are back.
func (rs *Regions) exchange(ctx context.Context, timeout time.Duration, usage ...quota.Usage) []exchanged {
	type reply struct {
		region  string
		records []report.Result[quota.Record]
	}
	if len(usage) == 0 {
		return nil
	}
	others, results := cluster.Without(rs.All(), rs.self.Region), make([]exchanged, len(usage))
	for i := range usage {
		results[i] = exchanged{usage[i].Record, slices.Clone(others)}
	}
	awaited, replies := slices.DeleteFunc(slices.Clone(others), rs.isSilent), make(chan reply, len(others))
	for _, region := range others {
		rs.work.Go(func() { replies <- reply{region, rs.syncWith(context.WithoutCancel(ctx), region, usage, timeout)} })
	}
	for len(awaited) > 0 {
		select {
		case <-ctx.Done():
			return results
		case got := <-replies:
			awaited = cluster.Without(awaited, got.region)
			for i, record := range got.records {
				if record.Err == nil {
					results[i] = exchanged{results[i].merged.Merge(record.Value), cluster.Without(results[i].missing, got.region)}
				}
			}
		}
	}
	return results
}

// syncWith returns a region's result for each record. It repeats the call until the region takes any, so that
// one failed shard does not hold back the others, and notes what that shows. A silent region gets one call at a time.
func (rs *Regions) syncWith(ctx context.Context, region string, usage []quota.Usage, timeout time.Duration) []report.Result[quota.Record] {
	began, health := time.Now(), rs.healthOf(region)
	if health.silent.Load() {
		if !health.probing.CompareAndSwap(false, true) {
			return slices.Repeat([]report.Result[quota.Record]{{Err: quota.ErrUnavailable}}, len(usage))
		}
		defer health.probing.Store(false)
	}
	reply, err := retry(ctx, timeout, func(ctx context.Context) ([]report.Result[quota.Record], error) {
		reply := rs.peers.SyncQuotas(ctx, region, usage)
		if slices.ContainsFunc(reply, func(one report.Result[quota.Record]) bool { return one.Err == nil }) {
			return reply, nil
		}
		return reply, reply[0].Err
	})
	rs.metrics.Asked(region, err)
	if err == nil {
		health.answered.Store(new(time.Now()))
		if batch.Patience(ctx) == 0 || health.roundTrip.Load() == 0 {
			health.roundTrip.Store(int64(time.Since(began)))
		}
	}
	// One lost message is no outage: the region must have answered nothing since.
	last := health.answered.Load()
	health.silent.Store(err != nil && (last == nil || last.Before(began)))
	return reply
}

// retry repeats an idempotent call until it succeeds or the timeout has passed.
func retry[T any](ctx context.Context, timeout time.Duration, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		result, err := call(ctx)
		if err == nil || errors.Is(err, errors.ErrUnsupported) {
			return result, err
		}
		select {
		case <-ctx.Done():
			return result, err
		case <-time.After(syncRetryPause):
		}
	}
}
