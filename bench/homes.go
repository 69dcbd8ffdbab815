package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/weirhq/weir/internal/test/harness"
)

const (
	// homeCustomers each call one region, and have a rate limit only.
	homeCustomers = 2000
	// zipfExponent gives the busiest of 10,000 customers a tenth of the checks.
	zipfExponent = 1.01
)

// homeCosts compares joined regions with the same processes apart, after a first pass of other checks.
func homeCosts(ctx context.Context, out io.Writer, weir, counts, rate, loadTime, runCount string) error {
	l, err := parseLoad(rate, loadTime)
	if err != nil {
		return err
	}
	runs, err := parseRuns(runCount)
	if err != nil {
		return err
	}
	l.kind = "rate"
	fmt.Fprintf(out, "Each pass lasts %s, at %d checks a second. Medians of %d alternating runs.\n\n", l.duration, l.perSecond, runs)
	fmt.Fprintln(out, "| regions | joined | waited (%) | p99 (ms) | scripts per check | CPU per check (µs) | CPU (not joined = 1) | bytes between regions per check |")
	fmt.Fprintln(out, "|--:|---|--:|--:|--:|--:|--:|--:|")
	for text := range strings.SplitSeq(counts, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return fmt.Errorf("REGIONS: %q is no number of regions; write for example 3,6", text)
		}
		costs, err := alternate(runs,
			func() (checkCost, error) { return measureRate(ctx, weir, layout{}, n, l) },
			func() (checkCost, error) { return measureRate(ctx, weir, layout{joined: true}, n, l) },
		)
		if err != nil {
			return fmt.Errorf("%d regions: %w", n, err)
		}
		for i, joined := range []string{"no", "yes"} {
			c, apart := medianCost(costs[i]), medianCost(costs[0])
			fmt.Fprintf(out, "| %d | %s | %.2f | %.1f | %.2f | %.0f | %.2f | %.0f |\n", n, joined, c.waited, c.p99, c.scripts, c.micros, c.micros/apart.micros, c.bytes)
		}
	}
	return nil
}

func measureRate(ctx context.Context, weir string, how layout, regions int, l evenLoad) (cost checkCost, err error) {
	err = harness.WithGroup(ctx, func(group *harness.Group) error {
		w, err := startWorld(ctx, group, weir, how, regions)
		if err != nil {
			return err
		}
		zipf := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), zipfExponent, 1, homeCustomers-1)
		customer := func() int { return int(zipf.Uint64()) }
		w.send(ctx, l, customer)
		cost, err = w.costOf(ctx, l, customer)
		return err
	})
	return cost, err
}
