package usage

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// The ledger has a region's usage up to the earliest time that one of its nodes vouches for. A node that has
// crashed vouches for nothing after its last word, until a review has settled what it left.

const (
	// maxLag is the age of unreported usage beyond which an export warns.
	maxLag = 30 * time.Second
	// lastWords is how long a node may have worked after it was last heard. Nodes call every 5 s.
	lastWords = 10 * time.Second
)

// progress says how far one region's usage has arrived.
type progress struct {
	region string
	// until is zero if nothing is known of the region.
	until time.Time
	// down says that the region has no live node, silent that a node has stopped calling, and older that a node tells no backlog.
	down, silent, older bool
	// untold names a node that only gossip knows, if there is one.
	untold string
}

// warning returns why an export may lack the region's usage of checks before a time, or "".
func (p *progress) warning(needed, now time.Time) string {
	switch {
	case !p.until.Before(needed):
		return ""
	case p.down && p.until.IsZero():
		return fmt.Sprintf("region %s has no running node and has never reported; start a node there, or run weir region remove %[1]s", p.region)
	case p.down:
		return fmt.Sprintf("region %s has no running node, so usage after %s may be missing; start a node there, or run weir region remove %[1]s", p.region, utc(p.until))
	case p.untold != "":
		return fmt.Sprintf("node %s of region %s has not reached a coordinator since it started, so usage after %s may be missing; check its --coordinator and its Redis", p.untold, p.region, utc(p.until))
	case now.Sub(p.until) <= maxLag, !p.silent && now.Sub(p.until) <= maxLag+lastWords: // what a node has said is a few seconds old
		return ""
	case p.until.IsZero():
		return fmt.Sprintf("region %s has not reported yet, so its usage may be missing; export again when it has reported", p.region)
	case p.silent:
		return fmt.Sprintf("region %s last reported at %s for one of its nodes, so later usage may be missing; export again when it has caught up", p.region, utc(p.until))
	}
	return fmt.Sprintf("region %s is behind with its reports, so usage after %s may be missing; export again when it has caught up", p.region, utc(p.until))
}

// CompleteUntil implements report.BacklogLedger.
func (b *backlogs) CompleteUntil(ctx context.Context) (time.Time, error) {
	until := time.Now()
	regions, err := b.progress(ctx, until)
	if err != nil {
		return time.Time{}, err
	}
	for _, p := range regions {
		if p.older && !p.until.IsZero() {
			p.until = p.until.Add(-maxLag)
		}
		until = earlier(until, p.until)
	}
	gaps, err := b.Gaps(ctx)
	if err != nil {
		return time.Time{}, err
	}
	for i := range gaps {
		if !onlyFinalPeriods(&gaps[i]) {
			until = earlier(until, gaps[i].From)
		}
	}
	recoveries, err := b.ledger.openRecoveries(ctx)
	for _, r := range recoveries {
		until = earlier(until, r.LostAfter)
	}
	return until, err
}

// progress covers every region that is listed or live.
func (b *backlogs) progress(ctx context.Context, now time.Time) (all []progress, err error) {
	l := b.ledger
	if err := b.verifyIssued(ctx); err != nil {
		return nil, err
	}
	checkpoints, err := l.store.LatestCheckpoints(ctx)
	if err != nil {
		return nil, err
	}
	states, err := l.awaitedRegions(ctx)
	if err != nil {
		return nil, err
	}
	var live []report.LiveNode
	if b.live != nil {
		live = b.live()
	}
	told, err := b.review(ctx, live)
	if err != nil {
		return nil, err
	}
	for _, region := range slices.Sorted(maps.Keys(states)) {
		nodes := slices.DeleteFunc(slices.Clone(live), func(n report.LiveNode) bool { return n.Region != region })
		tells := slices.ContainsFunc(nodes, func(n report.LiveNode) bool { return n.TellsBacklog })
		p, waits := progress{region: region, until: checkpoints[region], silent: true, older: !tells}, false
		if rs := told[region]; !rs.heard().IsZero() && (tells || len(nodes) == 0) {
			p, waits = progressOf(rs, nodes)
		} else if p.until.IsZero() && !tells && (len(nodes) > 0 || b.live == nil) { // versions before 0.3.0 add no checkpoints
			p.until = now
		}
		p.down = b.live != nil && len(nodes) == 0
		if drained := p.down && states[region] == quota.RegionDraining && !waits; !drained {
			all = append(all, p)
		}
	}
	return all, nil
}

// progressOf combines the runs of one region's nodes. waits is false if none of them can have unreported usage.
func progressOf(rs runs, live []report.LiveNode) (p progress, waits bool) {
	p = progress{region: rs[0].Region, until: rs.heard(), older: slices.ContainsFunc(live, func(n report.LiveNode) bool { return !n.TellsBacklog })}
	scanned := rs.scanned()
	for i := range rs {
		run := &rs[i]
		if run.Ended() {
			continue
		}
		until := rs.reportedUntil(run)
		silent := until.Equal(run.Heard)
		if !run.WatchesRedis() {
			if !rs.running(run, live) && scanned.Sub(run.Heard) > lastWords {
				continue
			}
			until = later(until, scanned)
		}
		waits = true
		if !until.After(p.until) {
			p.until, p.silent = until, silent
		}
		if run.Run == untoldRun && time.Since(run.Started) > lastWords {
			p.untold = run.Node
		}
	}
	return p, waits
}

// awaitedRegions returns the states of the regions that are live, or listed and not removed.
func (l *Ledger) awaitedRegions(ctx context.Context) (map[string]quota.RegionState, error) {
	listed, err := l.policies.Regions(ctx)
	states := map[string]quota.RegionState{}
	maps.Copy(states, policystore.RegionStates(listed))
	maps.DeleteFunc(states, func(_ string, s quota.RegionState) bool { return s == quota.RegionRemoved })
	for _, region := range l.regions.Regions() {
		if _, known := states[region]; !known {
			states[region] = quota.RegionActive
		}
	}
	return states, err
}

// verifyIssued notices a restore before the nodes do, which takes them a few seconds.
func (b *backlogs) verifyIssued(ctx context.Context) (err error) {
	b.issued.Range(func(key, value any) bool {
		region, _ := key.(string)
		checkpoint, _ := value.(time.Time)
		err = b.ledger.verify(ctx, region, []time.Time{checkpoint})
		return err == nil
	})
	return err
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }
func later(a, b time.Time) time.Time   { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
