package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
)

const (
	// homeCustomers each call one region, and have a rate limit only.
	homeCustomers = 2000
	// zipfExponent gives the busiest of 10,000 customers a tenth of the checks.
	zipfExponent = 1.01
)

// homeCosts compares joined regions with the same processes apart, after a first pass of other checks.
func homeCosts(t *lab.Trial, f *lab.Flags) {
	weir := f.Weir()
	counts := lab.List(f, "regions", "numbers of regions, such as 3,6", strconv.Atoi)
	l, runs := evenLoad{"rate", 400, 30 * time.Second}.parse(t, f, "regions")
	t.Printf("Each pass lasts %s, at %d checks a second. Medians of %d alternating runs.\n", l.duration, l.perSecond, runs)
	row := t.Table("regions|%d", "joined", "waited (%)|%.2f", "p99 (ms)|%.1f", "scripts per check|%.2f", "CPU per check (µs)|%.0f", "CPU (not joined = 1)|%.2f",
		"bytes between regions per check|%.0f")
	for _, n := range *counts {
		t.Expect(n > 0, "-regions has %d; use positive numbers", n)
		layouts := []lab.Layout{apart(inRegions(n)), inRegions(n)}
		costs := alternate(runs, len(layouts), func(i, _ int) (cost checkCost) {
			t.Run(fmt.Sprint(n, " regions"), func(t *lab.Trial) {
				c := lab.Start(t, *weir, layouts[i])
				zipf := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), zipfExponent, 1, homeCustomers-1)
				customer := func(int) int { return int(zipf.Uint64()) }
				l.send(t, c.Clients(), customer)
				cost = l.cost(c, customer)
			})
			return cost
		})
		for i, joined := range []string{"no", "yes"} {
			c := medianCost(costs[i])
			row(n, joined, c.waited, c.p99, c.scripts, c.micros, c.micros/medianCost(costs[0]).micros, c.bytes)
		}
	}
}
