package main

import (
	"errors"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
)

// usageRow is one way to run customers who have a rate limit and a quota.
type usageRow struct {
	name                 string
	layout               lab.Layout
	customers, perSecond int
}

func inTurn(check int) (customer int) { return check }

func usageRows(customers, perSecond int) []usageRow {
	return []usageRow{
		{"one region", managed(inRegions(1)), customers, perSecond},
		{"three regions", managed(inRegions(3)), customers, perSecond},
		{"one region, three times the rate", managed(inRegions(1)), 3 * customers, 3 * perSecond},
		{"three regions, three times the rate", managed(inRegions(3)), 3 * customers, 3 * perSecond},
		{"six regions, half the rate", managed(inRegions(6)), (customers + 1) / 2, (perSecond + 1) / 2}, // twice the servers share the cores
		{"one region, from a file", inRegions(1), customers, perSecond},
	}
}

// usageCosts compares the cost of a check with a floor: the rate limit alone, in regions that are not joined.
func usageCosts(t *lab.Trial, f *lab.Flags) {
	weir := f.Weir()
	selects := f.Only()
	l, runs := evenLoad{perSecond: 1000, duration: 15 * time.Second}.parse(t, f)
	t.Printf("%d customers, %d checks a second. Medians of %d alternating runs.\n", l.checks(), l.perSecond, runs)
	row := t.Table("set-up", "record", "scripts per check|%.2f", "CPU (floor = 1)|%.2f", "of that, coordinator and PostgreSQL|%.2f",
		"PostgreSQL's CPU per check (µs)|%.0f", "p99 (ms)|%.1f", "p99 of the floor (ms)|%.1f",
		"bytes per check between nodes|%.0f", "bytes per check in reports|%.0f")
	for _, r := range usageRows(l.checks(), l.perSecond) {
		if !selects(r.name) {
			continue
		}
		if err := lab.Try(t.Ctx, t.Report, func(t *lab.Trial) { row.Rows(r.measure(t, *weir, l.duration, runs)) }); errors.Is(err, errNotSustained) {
			row(r.name, errNotSustained)
		} else {
			t.Must(err)
		}
	}
}

// measure returns rows for each customer's first check and their second. The floor is loaded for a duration.
func (r usageRow) measure(t *lab.Trial, weir string, duration time.Duration, runs int) (rows [][]any) {
	var own, floors [2][]checkCost // by pass
	passes := func(costs *[2][]checkCost, layout lab.Layout, l evenLoad) {
		t.Run(r.name, func(t *lab.Trial) {
			c := lab.Start(t, weir, layout)
			for pass := range costs {
				deprioritiseLedger(c)
				costs[pass] = append(costs[pass], l.cost(c, inTurn))
			}
		})
	}
	rateOnly := evenLoad{"rate", r.perSecond, duration}
	for range runs {
		passes(&own, r.layout, evenLoad{"plain", r.perSecond, time.Duration(r.customers) * time.Second / time.Duration(r.perSecond)})
		passes(&floors, apart(inRegions(r.layout.Regions)), rateOnly)
	}
	for pass, record := range []string{"new", "exists"} {
		c := medianCost(own[pass])
		floor := medianCost(floors[pass])
		rows = append(rows, []any{r.name, record, c.scripts, c.micros / floor.micros, c.ledgerMicros / floor.micros,
			c.postgresMicros, c.p99, floor.p99, c.bytes - c.reportBytes, c.reportBytes})
	}
	return rows
}
