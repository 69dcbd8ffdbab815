package main

import (
	"fmt"
	"strconv"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// periodStart measures how soon the first usage of many customers is in PostgreSQL.
func periodStart(t *lab.Trial, report *lab.Report, version, weir string) {
	const customers = 100_000
	row := report.Table(fmt.Sprint(customers, " customers start a period in three regions"), "all answered after (s)|%.0f", "all in PostgreSQL after (s)|%.0f")
	t.Run("period start, "+version, func(t *lab.Trial) {
		c := lab.Start(t, weir, managed(inRegions(3)))
		began := time.Now()
		c.CheckAll(customers, evenLoad{kind: "plain"}.request, func(*weirv1.CheckResponse) {})
		answered := time.Since(began)
		for t.Sleep(time.Second); c.SQL(`SELECT count(*) FROM usage_entries`) != customers; t.Sleep(time.Second) {
			t.Expect(time.Since(began) < answered+15*time.Minute, "not all customers reached PostgreSQL")
		}
		row(version, answered.Seconds(), time.Since(began).Seconds())
	})
}

// idleRegion measures the scan for records whose jobs were lost, on a million copies of one record.
func idleRegion(c *lab.Cluster) {
	const copies = `local value = redis.call('DUMP', KEYS[1])
		for i = ARGV[1] + 1, ARGV[1] + 50000 do redis.call('RESTORE', (KEYS[1]:gsub('{%x+}', ('{%016x}'):format(i))), 0, value) end
		return 0`
	percentOfCore := func(d time.Duration) float64 { return idleSecond(c, d).micros / 1e4 }
	c.CheckAll(1, evenLoad{kind: "plain"}.request, func(*weirv1.CheckResponse) {})
	awaitQuiet(c)
	empty := percentOfCore(5 * time.Second)
	key := c.Do(c.Stores[0], "EVAL", `return redis.call('KEYS', '*quota*')[1]`, "0")
	for i := 0; i < 1_000_000; i += 50_000 {
		c.Do(c.Stores[0], "EVAL", copies, "1", key, strconv.Itoa(i))
	}
	c.Sleep(30 * time.Second) // until a scan has begun
	full := percentOfCore(10 * time.Second)
	// A precautionary scan needs 20 minutes for a million records.
	for began := time.Now(); scanning(c); {
		c.Expect(time.Since(began) < 40*time.Minute, "an idle region has not stopped scanning")
	}
	c.Printf("\nAn idle region and its coordinator use %.1f %% of a core when they are empty. With a million quota records, they use %.1f %% during a scan, and %.1f %% in the two minutes after it.\n",
		empty, full, percentOfCore(2*time.Minute))
}

// scanning watches Redis for 5 s. In that time a scan reads about 40 pages, and every node calls SCAN once to probe its permissions.
func scanning(c *lab.Cluster) bool {
	calls := func() int { return c.NumberAfter("cmdstat_scan:calls=", c.Do(c.Stores[0], "INFO", "commandstats")) }
	before := calls()
	c.Sleep(5 * time.Second)
	return calls()-before >= 10
}
