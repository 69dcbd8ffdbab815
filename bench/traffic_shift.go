package main

import (
	"math"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/splitter"
)

const (
	// beforeShift lets a new coordinator divide the limits evenly, and then follow the traffic.
	// It ends early in an interval, so the next reports hold mostly the new traffic.
	beforeShift  = 135 * time.Second
	shiftMinutes = 3
	shiftTime    = beforeShift + shiftMinutes*time.Minute
)

const shiftPolicies = `policies:
- { id: second, match: { load: second }, key: customer, limit: 10/s, burst: 20, onStoreFailure: local }
- { id: minute, match: { load: minute }, key: customer, limit: 600/min, burst: 100, onStoreFailure: local }
- { id: hour, match: { load: hour }, key: customer, limit: 36000/hour, onStoreFailure: local }
- { id: day, match: { load: day }, key: customer, limit: 300/day, onStoreFailure: local }
`

// shiftLoad is the customers of one policy. They stay within its limit, so every denial is wrong.
type shiftLoad struct {
	name, policy string
	customers    int
	// gap is the time between the checks of each.
	gap         time.Duration
	boundShares func(t *lab.Trial, row string, byMinute []map[string]float64)
}

var shiftLoads = []shiftLoad{
	{"`10/s, burst 20`", "second", 8, time.Second / 5, movesEveryMinute},
	{"`600/min, burst 100`, with an override", "minute", 8, time.Second / 5, movesEveryMinute},
	{"`36000/hour`", "hour", 8, time.Second / 5, reachesTarget},
	// These spend 95 % of their capacity, so they are denied if the moves lose more than the rest.
	{"`300/day`", "day", 20, shiftTime / 285, reachesTarget},
}

// regionMix lists the regions that a customer calls in turn.
type regionMix []int

var (
	mixBefore = regionMix{0, 1, 0, 0, 1, 0, 2, 0, 1, 0} // 60/30/10
	mixAfter  = regionMix{2, 1, 2, 2, 1, 2, 0, 2, 1, 2} // 10/30/60
)

// distance returns the largest difference between a share and its target, in points.
func (m regionMix) distance(shares map[string]float64) (points float64) {
	demand := map[string]float64{}
	for _, region := range m {
		demand[lab.RegionName(region)]++
	}

	for region, target := range splitter.Split(demand) {
		points = max(points, 100*math.Abs(shares[region]-target))
	}
	return points
}

// shiftResult is what happened to one policy.
type shiftResult struct {
	shifted time.Time
	answers [][]chaos.Answer // by customer
	// shares are those at the shift, and after each further minute.
	shares []map[string]float64
}

// playTrafficShift moves half of the traffic to another region, and prints how the shares follow.
func playTrafficShift(t *lab.Trial, f *lab.Flags) {
	weir := f.Weir()
	f.Parse()

	layout := managed(lab.Regions(3))
	layout.Policies = shiftPolicies
	c := lab.Start(t, *weir, layout)
	c.Weir("override", "set", "minute", "idle", "--numbers", "limit=1000/day")

	shifted := time.Now().Add(beforeShift)
	results := make([]shiftResult, len(shiftLoads))
	t.Each(len(shiftLoads), func(i int) { results[i] = shiftLoads[i].play(c, shifted) })

	row := shiftTable(t)
	for i, l := range shiftLoads {
		l.judge(t, results[i], row)
	}
}

func shiftTable(t *lab.Trial) lab.Table {
	return t.Table("limit", "minute|%d", "share 1 (%)|%.0f", "share 2 (%)|%.0f", "share 3 (%)|%.0f", "from the target (points)|%.1f",
		"checks|%d", "waited|%d", "wrong denials|%d")
}

func (l shiftLoad) play(c *lab.Cluster, shifted time.Time) shiftResult {
	r := shiftResult{shifted: shifted}
	send := func() { r.answers = regionPolicy{load: l.policy}.play(c.Trial, c.Clients(), l.policy, l.schedules()) }
	watch := func() {
		for minute := range shiftMinutes + 1 {
			c.Sleep(time.Until(shifted) + time.Duration(minute)*time.Minute)
			r.shares = append(r.shares, c.Shares()[l.policy])
		}
	}

	c.Together(send, watch)
	return r
}

func (l shiftLoad) schedules() []schedule {
	all := make([]schedule, l.customers)
	for customer := range all {
		checks := series(0, lab.Even(l.customers, l.gap).Due(customer), int(shiftTime/l.gap), l.gap)
		for i, check := range checks {
			mix := mixBefore
			if check.at >= beforeShift {
				mix = mixAfter
			}
			checks[i].region = mix[(customer+i)%len(mix)]
		}
		all[customer] = checks
	}
	return all
}

// judge prints a row for the minute before the shift, and for each after it.
func (l shiftLoad) judge(t *lab.Trial, r shiftResult, row lab.Table) {
	for minute, shares := range r.shares {
		v := count(sentWithin(r.answers, r.shifted.Add(time.Duration(minute-1)*time.Minute), time.Minute))
		share := func(region int) float64 { return 100 * shares[lab.RegionName(region)] }
		row(l.name, minute, share(0), share(1), share(2), mixAfter.distance(shares), v.Checks, v.Waited, v.Checks-v.Allowed)
	}

	l.boundShares(t, l.name, r.shares)
	boundNoneRefused(t, l.name, l.policy, r.answers)
}

// movesEveryMinute is the bound for buckets that refill quickly, whose shares take a step a minute.
func movesEveryMinute(t *lab.Trial, row string, byMinute []map[string]float64) {
	for minute := 1; minute <= shiftMinutes; minute++ {
		gained := mixAfter.distance(byMinute[minute-1]) - mixAfter.distance(byMinute[minute])
		t.Bound(gained >= 1, row, "the shares came only %.1f points nearer to their target in minute %d", gained, minute)
	}
}

// reachesTarget is the bound for slow buckets.
func reachesTarget(t *lab.Trial, row string, byMinute []map[string]float64) {
	const tolerance = 5 // points
	before := mixBefore.distance(byMinute[0])
	after := mixAfter.distance(byMinute[shiftMinutes])

	t.Bound(before <= tolerance, row, "a share was %.1f points from its target before the shift", before)
	t.Bound(after <= tolerance, row, "a share was %.1f points from its target after %d minutes", after, shiftMinutes)
}

// boundNoneRefused is the bound for customers who stay within their limit.
func boundNoneRefused(t *lab.Trial, row, kind string, answers [][]chaos.Answer) {
	v := count(answers...)
	trace := lab.Customers{Kind: kind, Answers: answers, Place: lab.RegionName}.Trace(lab.Refused)
	t.BoundFor(trace, v.Allowed == v.Checks, row, "%d of %d checks within the limit were not admitted", v.Checks-v.Allowed, v.Checks)
}
