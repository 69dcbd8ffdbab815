package usage

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// Usage that a node has dropped, or left in a crash, waits in Redis for a scan. A review settles it: either a scan
// has read the same lives of Redis, or it is a gap. Until then it holds the region's progress back. A loss is stored
// before its run is settled, so any coordinator can repeat a review that was cut short.

// reviewEvery is also how often nodes tell their backlogs.
const reviewEvery = 5 * time.Second

// watch reviews without an export, so that the alert fires and the recovery starts.
func (b *backlogs) watch(ctx context.Context) error {
	if _, err := b.progress(ctx, time.Now()); err != nil {
		return err
	}
	_, err := b.Gaps(ctx)
	return err
}

// review settles what it can, and returns the runs by region.
func (b *backlogs) review(ctx context.Context, live []report.LiveNode) (map[string]runs, error) {
	select {
	case b.reviewing <- struct{}{}:
		defer func() { <-b.reviewing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, maxLag) // a connection that hangs must not hold up later exports
	defer cancel()
	told, err := b.store.Backlogs(ctx)
	if err != nil {
		return nil, err
	}
	listed, err := b.ledger.policies.Regions(ctx)
	if err != nil {
		return nil, err
	}
	regions, states := runsByRegion(told), policystore.RegionStates(listed)
	for region, rs := range regions {
		for i := range rs {
			run := &rs[i]
			switch {
			case !run.WatchesRedis() || run.Ended():
			case run.Run == untoldRun && rs.hasTold(run):
				err = b.settle(ctx, run)
			case states[region] == quota.RegionRemoved && !rs.running(run, live):
				run.Gone = later(run.Heard, time.Now())
				err = b.settleAsGap(ctx, rs, run, report.RegionRemoved)
			case rs.replaced(run) || (!rs.running(run, live) && rs.heard().Sub(run.Heard) > lastWords):
				err = b.reviewGone(ctx, rs, run)
			default:
				err = b.reviewDrops(ctx, rs, run)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	if err := b.addUntold(ctx, regions, live); err != nil {
		return nil, err
	}
	b.advice.Store(adviseScans(regions, live))
	return regions, b.reviewReplacements(ctx)
}

// reviewGone handles a run that is silent while its region is not. It may have worked long after it was last heard.
func (b *backlogs) reviewGone(ctx context.Context, rs runs, run *report.NodeBacklog) error {
	if run.Gone.IsZero() {
		run.Gone = later(run.Heard, time.Now())
		if err := b.store.SaveBacklog(ctx, *run); err != nil {
			return err
		}
	}
	// After a partition, the nodes return one by one.
	if rs.heard().Sub(run.Gone) <= lastWords && !rs.replaced(run) {
		return nil
	}
	switch f := rs.fateOfUsage(run, rs.reportedUntil(run)); {
	case f != fateLost && !rs.scanned().After(run.Gone):
		return b.settleWithoutQuotas(ctx, run)
	case rs.isGap(f):
		return b.settleAsGap(ctx, rs, run, report.NodeLost)
	}
	return b.settle(ctx, run)
}

// settleWithoutQuotas ends the wait for a scan if there will be none.
func (b *backlogs) settleWithoutQuotas(ctx context.Context, run *report.NodeBacklog) error {
	set, err := b.ledger.policies.Newest(ctx)
	if err != nil || len(meters(set)) > 0 {
		return err
	}
	return b.settle(ctx, run)
}

func (b *backlogs) settleAsGap(ctx context.Context, rs runs, run *report.NodeBacklog, cause report.Cause) error {
	span := report.Span{From: rs.reportedUntil(run), Until: run.Gone}
	if err := b.openGap(ctx, report.Loss{Region: run.Region, Node: run.Node, Run: run.Run, Cause: cause, Span: span}); err != nil {
		return err
	}
	return b.settle(ctx, run)
}

func (b *backlogs) settle(ctx context.Context, run *report.NodeBacklog) error {
	run.Gone, run.Settled = later(run.Gone, run.Heard), true
	return b.store.SaveBacklog(ctx, *run)
}

// reviewDrops follows the scans. A gap waits for the end of the drops, since its recovery would add to the overload.
func (b *backlogs) reviewDrops(ctx context.Context, rs runs, run *report.NodeBacklog) error {
	from, waits := rs.awaitsScan(run)
	scanned := earlier(rs.scanned(), run.Heard) // it may have dropped more since
	if !waits || !scanned.After(from) {
		return nil
	}
	if rs.isGap(rs.fateOfUsage(run, from)) {
		if !scanned.After(run.Dropped.Until) {
			return nil
		}
		lost := report.Loss{Region: run.Region, Cause: report.QueueOverflow, Span: report.Span{From: from, Until: run.Dropped.Until}}
		if err := b.openGap(ctx, lost); err != nil {
			return err
		}
	}
	run.DropsSettled = scanned
	return b.store.SaveBacklog(ctx, *run)
}

// reviewRestores runs before a claim finishes recoveries. They have replaced only what Redis has kept since the backup.
func (b *backlogs) reviewRestores(ctx context.Context, c Claim) error {
	recoveries, err := b.ledger.store.Recoveries(ctx)
	recoveries = slices.DeleteFunc(recoveries, func(r Recovery) bool {
		return r.Region != c.Region || !r.Finished.IsZero() || r.Detected.After(c.Recovered)
	})
	if err != nil || len(recoveries) == 0 {
		return err
	}
	losses, err := b.store.Losses(ctx)
	if err != nil {
		return err
	}
	told, err := b.store.Backlogs(ctx)
	if err != nil {
		return err
	}
	rs := runsByRegion(told)[c.Region]
	for _, r := range recoveries {
		atBackup := rs.newest(func(run *report.NodeBacklog) bool { return run.WatchesRedis() && !run.Started.After(r.LostAfter) })
		f := rs.fateOfWrites(atBackup, r.LostAfter)
		isGap := f == fateLost || (atBackup.WatchesRedis() && rs.isGap(f))
		if isGap && !r.startedByGap(losses) {
			lost := report.Loss{Region: r.Region, Cause: report.DatabaseRestored, Span: report.Span{From: r.LostAfter, Until: r.Detected}}
			if err := b.openGap(ctx, lost); err != nil {
				return err
			}
		}
	}
	return nil
}

// reviewReplacements adds a loss for each past recovery that found the database without any of the region's history.
func (b *backlogs) reviewReplacements(ctx context.Context) error {
	recoveries, err := b.ledger.Recoveries(ctx)
	recoveries = slices.DeleteFunc(recoveries, func(r Recovery) bool { return !r.LostAfter.IsZero() || r.Open(time.Now()) })
	if err != nil || len(recoveries) == 0 {
		return err
	}
	losses, err := b.store.Losses(ctx)
	if err != nil {
		return err
	}
	for _, r := range recoveries {
		known := slices.ContainsFunc(losses, func(l report.Loss) bool { return l.Region == r.Region && l.Until.Equal(r.Detected) })
		if !known && !r.startedByGap(losses) {
			lost := report.Loss{Region: r.Region, Cause: report.DatabaseReplaced, Span: report.Span{Until: r.Detected}}
			if err := b.store.AddLoss(ctx, lost, nil); err != nil {
				return err
			}
		}
	}
	return nil
}
