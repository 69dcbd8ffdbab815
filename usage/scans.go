package usage

import (
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/report"
)

// A scan of a large Redis is costly, and finds nothing unless a node has left usage to it.

// scanAdvice is the regions in which a review found no such node.
type scanAdvice struct {
	at      time.Time
	canWait map[string]bool
}

func adviseScans(regions map[string]runs, live []report.LiveNode) *scanAdvice {
	advice := &scanAdvice{at: time.Now(), canWait: map[string]bool{}}
	for region, rs := range regions {
		older := slices.ContainsFunc(live, func(n report.LiveNode) bool { return n.Region == region && !n.TellsBacklog })
		advice.canWait[region] = !older && !slices.ContainsFunc(rs, func(run report.NodeBacklog) bool { return rs.needsScan(&run, live) })
	}
	return advice
}

func (rs runs) needsScan(run *report.NodeBacklog, live []report.LiveNode) bool {
	switch {
	case run.Stopped:
		return false
	case !run.WatchesRedis():
		return rs.running(run, live) || rs.scanned().Sub(run.Heard) <= lastWords
	case run.Settled: // a gap's recovery serves the ledger, but not the other regions
		return !rs.scanned().After(run.Gone)
	}
	_, dropped := rs.awaitsScan(run)
	return dropped || run.Run == untoldRun || !rs.running(run, live) || time.Since(run.Heard) > lastWords
}

// ScanCanWait implements report.BacklogLedger.
func (b *backlogs) ScanCanWait(region string) bool {
	advice := b.advice.Load()
	return advice != nil && time.Since(advice.at) <= 2*reviewEvery && advice.canWait[region]
}
