package usage

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/report"
)

// A node can start from its snapshot and admit checks without ever reaching a coordinator. While only gossip knows
// of it, a run stands in for it that was last heard just before the node joined.

// untoldRun names such a run. Nodes choose random names.
const untoldRun = "untold"

// untold is what the last review saw.
type untold struct {
	// heard is by region. No export has been complete beyond it.
	heard map[string]time.Time
	// joined spans the time in which each untold node has joined.
	joined map[report.LiveNode]report.Span
}

// update returns the live nodes that no run accounts for.
func (u *untold) update(regions map[string]runs, live []report.LiveNode) map[report.LiveNode]report.Span {
	joined, now := map[report.LiveNode]report.Span{}, time.Now()
	for _, n := range live {
		rs := regions[n.Region]
		if last := rs.newestOf(n.Name); n.TellsBacklog && (last.Heard.IsZero() || last.Ended()) {
			from := later(cmp.Or(u.heard[n.Region], rs.heard(), now), last.Heard.Add(time.Millisecond))
			joined[n] = cmp.Or(u.joined[n], report.Span{From: from, Until: now})
		}
	}
	u.joined, u.heard = joined, map[string]time.Time{}
	for region, rs := range regions {
		u.heard[region] = rs.heard()
	}
	return joined
}

// addUntold adds the stand-ins. It stores one only after a while, since gossip can still list a node that has stopped.
func (b *backlogs) addUntold(ctx context.Context, regions map[string]runs, live []report.LiveNode) error {
	for n, joined := range b.untold.update(regions, live) {
		run := report.NodeBacklog{Region: n.Region, Node: n.Name, Run: untoldRun, Started: joined.Until, Heard: joined.From}
		regions[n.Region] = append(regions[n.Region], run)
		if time.Since(joined.Until) > maxLag {
			if err := b.store.SaveBacklog(ctx, run); err != nil {
				return err
			}
		}
	}
	return nil
}

// hasTold reports whether the process behind a stand-in has told a backlog, as opposed to a later one of its name.
func (rs runs) hasTold(standIn *report.NodeBacklog) bool {
	return slices.ContainsFunc(rs, func(r report.NodeBacklog) bool {
		return r.Node == standIn.Node && r.Heard.After(standIn.Heard) && r.Started.Sub(standIn.Started) < lastWords
	})
}
