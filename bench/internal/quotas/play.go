// Package quotas tests calendar quotas under faults. chaos/quota.sh runs it.
package quotas

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
)

// How long usage may take to reach other regions, PostgreSQL, and PostgreSQL after a node's crash, each with a margin.
const (
	syncTime   = 7 * time.Second
	reportTime = 35 * time.Second
	sweepTime  = 3 * time.Minute
)

type scenario struct {
	name string
	play func(*cluster)
}

// Scenarios runs each scenario on a new cluster. It starts when the one before is only waiting for its last reports.
func Scenarios(t *lab.Trial, f *lab.Flags) {
	var o options
	weir := f.Weir()
	names := f.Strings("scenarios", "scenarios to play instead of all")
	f.IntVar(&o.floodRate, "flood-rate", 3000, "checks a second in the scenario flood")
	f.Parse()
	var known []string
	for _, s := range scenarios {
		known = append(known, s.name)
	}
	for _, name := range *names {
		t.Expect(slices.Contains(known, name), "unknown scenario %q; use steady, scale, or any of %v", name, known)
	}
	row := t.Table("Scenario", "Limit|%d", "Admitted|%d", "Overspend|%d", "Allowed overspend|%d", "Exported|%d")
	var clusters sync.WaitGroup
	for _, s := range scenarios {
		if (len(*names) > 0 && !slices.Contains(*names, s.name)) || t.Ctx.Err() != nil {
			continue
		}
		playing, played := context.WithCancel(t.Ctx)
		clusters.Go(func() {
			defer played()
			err := lab.Try(t.Ctx, t.Report, func(t *lab.Trial) {
				c := start(t, *weir)
				defer c.explainFailure()
				c.options = o
				s.play(c)
				played()
				c.judge(row)
			})
			t.Bound(err == nil, s.name, "%v", err)
		})
		<-playing.Done()
	}
	clusters.Wait()
}

// judge prints a row per customer. Each must have received its whole limit, and none may be billed too much.
func (c *cluster) judge(row lab.Table) {
	c.Sleep(reportTime)
	for _, u := range c.customers {
		admitted := u.admitted.Load()
		exported := int64(0)
		billed := c.Poll(sweepTime, func() bool {
			exported = u.exported()
			return exported >= admitted-u.maxUnbilled
		})
		row(u.title, u.limit, admitted, max(0, admitted-u.limit), u.maxOverspend, exported)

		withinLimit := admitted >= u.limit && admitted <= u.limit+u.maxOverspend
		billedRight := billed && exported <= admitted
		if withinLimit && billedRight {
			continue
		}

		timeouts := fmt.Sprintf("%s=%d %s=%d", unknownOutcomes, c.count(unknownOutcomes), unconfirmed, c.count(unconfirmed))
		trace := u.traceLimit()
		c.BoundFor(trace, withinLimit, u.title, "admitted %d, expected %d to %d (%s)", admitted, u.limit, u.limit+u.maxOverspend, timeouts)
		c.BoundFor(trace, billedRight, u.title, "exported %d, expected %d to %d (%s)", exported, admitted-u.maxUnbilled, admitted, timeouts)
	}
}
