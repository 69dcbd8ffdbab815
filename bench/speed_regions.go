package main

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
)

const (
	comparedRegions = 3
	// regionCallers gives each region as many callers as a single server has. Fewer would make each call more expensive.
	regionCallers      = comparedRegions * callers
	regionRounds       = 2
	quietPlanCustomers = 15_000
)

// regionCosts compares three ratelimits, each with its own Redis, and three regions of Weir, under the three limits of planCosts.
func regionCosts(t *lab.Trial, f *lab.Flags) {
	addrs := f.Strings("ratelimits", "gRPC addresses of three envoyproxy/ratelimit servers")
	pids := lab.List(f, "ratelimit-pids", "their processes", strconv.Atoi)
	redisPIDs := lab.List(f, "redis-pids", "the processes of their Redis servers", strconv.Atoi)
	var other release
	f.StringVar(&other.name, "release-name", "", "another version of Weir")
	f.StringVar(&other.binary, "release-weir", "", "binary of that version")
	weir := f.Weir()
	selects := f.Only()
	runs := f.Int("runs", planRuns, "how often each load is measured")
	f.Parse("ratelimits", "ratelimit-pids", "redis-pids")
	t.Expect(len(*addrs) == comparedRegions, "-ratelimits names %d servers; name %d", len(*addrs), comparedRegions)

	for _, load := range []regionLoad{{"busy customers", planCustomers, busyRound}, {"quiet customers", quietPlanCustomers, quietRound}} {
		if !selects(load.name) {
			continue
		}

		comparison := planComparison{
			regions: comparedRegions, customers: load.customers, rounds: regionRounds,
			base: func(t *lab.Trial) *meteredServer {
				base := load.row(t, "three of envoyproxy/ratelimit", ratelimitPlan(t, *addrs...), func() {})
				base.pids = *pids
				base.redisPIDs = *redisPIDs
				return base
			},
			rows: func(c *lab.Cluster) []*meteredServer {
				return []*meteredServer{onCluster(c, load.row(c.Trial, "Weir in three regions", envoyPlan(c), func() { awaitQuiet(c) }))}
			},
		}
		t.Run(load.name, func(t *lab.Trial) { comparison.measure(t, *weir, other, *runs) })
	}
}

// regionLoad is customers who each call one region: customer n and caller n belong to region n modulo their number.
type regionLoad struct {
	name      string
	customers int
	round     func(t *lab.Trial, length time.Duration, call planCall) (checks int)
}

// row returns a row whose records exist. Each of its rounds ends with finish, which waits for the work that follows the checks.
func (l regionLoad) row(t *lab.Trial, server string, call planCall, finish func()) *meteredServer {
	checkEach(t, l.customers, call)
	finish()

	s := &meteredServer{load: func(t *lab.Trial, length time.Duration) int {
		checks := l.round(t, length, call)
		finish()
		return checks
	}}
	s.name = server + ", " + l.name
	return s
}

// busyRound has few customers check all the time, so that one usage report covers many checks.
func busyRound(t *lab.Trial, length time.Duration, call planCall) (checks int) {
	answers := t.Repeat(regionCallers, 0, length, func(caller, _ int) (bool, error) {
		customer := rand.IntN(planCustomers/comparedRegions)*comparedRegions + caller%comparedRegions
		t.Must(call(caller, planCustomer(customer)))
		return true, nil
	})
	return len(slices.Concat(answers...))
}

// quietRound has many customers check once, so that each check needs a usage report.
func quietRound(t *lab.Trial, _ time.Duration, call planCall) (checks int) {
	checkEach(t, quietPlanCustomers, call)
	return quietPlanCustomers
}

// checkEach makes one check for each customer, as fast as the callers are answered.
func checkEach(t *lab.Trial, customers int, call planCall) {
	t.Each(regionCallers, func(caller int) {
		for customer := caller; customer < customers; customer += regionCallers {
			t.Must(call(caller, planCustomer(customer)))
		}
	})
}
