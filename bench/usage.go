package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"time"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/internal/test/harness"
)

// usageRow is one way to run customers who have a rate limit and a quota.
type usageRow struct {
	name               string
	regions, customers int
	perSecond          int
	layout
}

// load has each customer check once.
func (r usageRow) load(kind string) evenLoad {
	return evenLoad{kind: kind, perSecond: r.perSecond, duration: time.Duration(r.customers) * time.Second / time.Duration(r.perSecond)}
}

func inTurn() func() int {
	next := -1
	return func() int { next++; return next }
}

func usageRows(customers, perSecond int) []usageRow {
	managed := layout{joined: true, coordinator: true}
	return []usageRow{
		{"one region", 1, customers, perSecond, managed},
		{"three regions", 3, customers, perSecond, managed},
		{"one region, three times the rate", 1, 3 * customers, 3 * perSecond, managed},
		{"three regions, three times the rate", 3, 3 * customers, 3 * perSecond, managed},
		{"six regions, half the rate", 6, (customers + 1) / 2, (perSecond + 1) / 2, managed}, // twice the servers share the cores
		{"three regions, ten times the customers", 3, 10 * customers, perSecond, managed},
		{"one region, from a file", 1, customers, perSecond, layout{joined: true}},
	}
}

// usageCosts compares the cost of a check with a floor: the rate limit alone, in regions that are not joined.
func usageCosts(ctx context.Context, out io.Writer, weir, released, only, rate, loadTime, runCount string) error {
	l, err := parseLoad(rate, loadTime)
	if err != nil {
		return err
	}
	selected, err := regexp.Compile(only)
	if err != nil {
		return fmt.Errorf("ONLY: %w", err)
	}
	runs, err := parseRuns(runCount)
	if err != nil {
		return err
	}
	customers := l.checks()
	fmt.Fprintf(out, "%d customers, %d checks a second. Medians of %d alternating runs.\n\n", customers, l.perSecond, runs)
	fmt.Fprintln(out, "| set-up | record | scripts per check | CPU (floor = 1) | of that, coordinator and PostgreSQL | p99 (ms) | p99 of the floor (ms) | p99 of a bare handler (ms) | bytes per check between nodes | bytes per check in reports |")
	fmt.Fprintln(out, "|---|---|--:|--:|--:|--:|--:|--:|--:|--:|")
	for _, row := range usageRows(customers, l.perSecond) {
		if !selected.MatchString(row.name) {
			continue
		}
		if err := printUsageRow(ctx, out, weir, row, l.duration, runs); err != nil {
			return err
		}
	}
	if selected.MatchString("period start") {
		if err := periodStarts(ctx, out, weir, released); err != nil {
			return err
		}
	}
	if selected.MatchString("idle") {
		return idleRegion(ctx, out, weir)
	}
	return nil
}

// printUsageRow measures a row, and beside it the floor and bare handlers for a duration.
func printUsageRow(ctx context.Context, out io.Writer, weir string, row usageRow, duration time.Duration, runs int) error {
	apart := usageRow{"floor", row.regions, int(duration.Seconds() * float64(row.perSecond)), row.perSecond, layout{}}
	costs, err := alternate(runs,
		func() (passCosts, error) { return measurePasses(ctx, weir, row, "plain") },
		func() (passCosts, error) { return measurePasses(ctx, weir, apart, "rate") },
		func() (passCosts, error) { return measureBare(ctx, apart) },
	)
	if errors.Is(err, errNotSustained) {
		fmt.Fprintf(out, "| %s | %s | | | | | | | | |\n", row.name, errNotSustained)
		return nil
	} else if err != nil {
		return err
	}
	for pass, record := range []string{"new", "exists"} {
		median := func(runs []passCosts) checkCost {
			var ofPass []checkCost
			for _, run := range runs {
				ofPass = append(ofPass, run[pass])
			}
			return medianCost(ofPass)
		}
		c, floor, bare := median(costs[0]), median(costs[1]), median(costs[2])
		fmt.Fprintf(out, "| %s | %s | %.2f | %.2f | %.2f | %.1f | %.1f | %.1f | %.0f | %.0f |\n", row.name, record,
			c.scripts, c.micros/floor.micros, c.ledgerMicros/floor.micros, c.p99, floor.p99, bare.p99, c.bytes-c.reportBytes, c.reportBytes)
	}
	return nil
}

// passCosts are the costs of each customer's first check, and of their second.
type passCosts [2]checkCost

func measurePasses(ctx context.Context, weir string, row usageRow, kind string) (costs passCosts, err error) {
	err = harness.WithGroup(ctx, func(group *harness.Group) error {
		w, err := startWorld(ctx, group, weir, row.layout, row.regions)
		if err != nil {
			return err
		}
		for pass := range costs {
			if err := w.deprioritiseLedger(ctx); err != nil {
				return err
			}
			costs[pass], err = w.costOf(ctx, row.load(kind), inTurn())
			if err != nil {
				return fmt.Errorf("%s: %w", row.name, err)
			}
		}
		return nil
	})
	return costs, err
}

// checkCost is what all servers use per check, including what they would use meanwhile without any.
type checkCost struct{ waited, p99, scripts, micros, ledgerMicros, bytes, reportBytes float64 }

// costOf sends a load, and includes the work that follows it.
func (w *world) costOf(ctx context.Context, l evenLoad, customer func() int) (checkCost, error) {
	before, err := w.consumed(ctx)
	if err != nil {
		return checkCost{}, err
	}
	v := chaos.Count(w.send(ctx, l, customer))
	if v.Err != nil {
		return checkCost{}, fmt.Errorf("%w; lower RATE: %d checks failed: %w", errNotSustained, v.Failed, v.Err)
	}
	if err := w.awaitQuiet(ctx); err != nil {
		return checkCost{}, err
	}
	after, err := w.consumed(ctx)
	if err != nil {
		return checkCost{}, err
	}
	used := after.since(before)
	if tail := used.seconds - l.duration.Seconds(); tail > 1 {
		idle, err := w.idle(ctx, 3*time.Second)
		if err != nil {
			return checkCost{}, err
		}
		used = used.since(idle.times(tail / idle.seconds))
	}
	each := used.times(1 / float64(v.Checks))
	return checkCost{
		waited: 100 * float64(v.Waited) / float64(v.Checks), p99: v.Took(99), scripts: each.scripts,
		micros: each.micros, ledgerMicros: each.ledgerMicros, bytes: each.bytes, reportBytes: each.reportBytes,
	}, nil
}
