package main

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weirhq/weir/chaos"
)

// line is one kind of customer under a policy of its own.
type line struct {
	name string
	chaos.Limit
	traffic
}

// load is how many checks a second the customers of a line send together. Two busy
// cores answer it within the deadlines.
const load = 400

var (
	one    = []int{0}
	thirds = []int{0, 1, 2}

	usual   = chaos.Limit{Capacity: 20, Refill: 10}
	forty   = chaos.Limit{Capacity: 40, Refill: 10}
	sixty   = chaos.Limit{Capacity: 60, Refill: 1}
	hundred = chaos.Limit{Capacity: 100, Refill: 100.0 / 60}
	minute  = chaos.Limit{Capacity: 5, Refill: 5.0 / 60}
	login   = chaos.Limit{Capacity: 3, Window: 15 * time.Minute}
	hour    = chaos.Limit{Capacity: 1, Refill: 1.0 / 3600}
)

// usualLines cover steady traffic, bursts, tiny limits and overload.
var usualLines = []line{
	{"2/s in one region", usual, steady(2, one)},
	{"5/s in one region", usual, steady(5, one)},
	{"8/s in one region", usual, steady(8, one)},
	{"9/s, split 90:5:5", usual, steady(9, mostly(18))},
	{"9/s in even thirds", usual, steady(9, thirds)},
	{"15 at once each 5 s", usual, bursts(15, 5*time.Second, one)},
	{"20 at once each 10 s", usual, bursts(20, 10*time.Second, one)},
	{"15 at once each 5 s, each time in another region", usual, bursts(15, 5*time.Second, thirds)},
	{"1,000 customers, 15 at once", usual, crowd{Count: 1000, Rounds: 1, Every: 30 * time.Second, Burst: 15, Regions: one}},
	{"5 a minute, at once", minute, crowd{Count: 2000, Rounds: 1, Every: 25 * time.Second, Burst: 5, Regions: one}},
	{"5 a minute, in random regions", minute, five(thirds)},
	{"3 in 15 minutes (log), 5 tried in one region", login, five(one)},
	{"3 in 15 minutes (log), 5 tried in random regions", login, five(thirds)},
	{"1 an hour, 5 tried in one region", hour, five(one)},
	{"1 an hour, 5 tried in random regions", hour, five(thirds)},
	{"30/s offered", usual, steady(30, one)},
	{"20 and 100 a minute, 100/s offered", chaos.Limit{Capacity: 20, Refill: 100.0 / 60}, steady(100, one)},
	{"no key, 30/s: 200/s in one region, 6/s in each other", chaos.Limit{Capacity: 30, Refill: 30},
		crowd{Count: 1, Rounds: 10000, Every: time.Second / 212, Burst: 1, Regions: mostly(33)}},
}

// distanceLines are the customers that are sensitive to the round trip time.
var distanceLines = []line{
	{"capacity 40: 38 requests 5 ms apart", forty, sessions{count: 100, within: 10 * time.Second, checks: 38, gap: 5 * time.Millisecond, stay: 38}},
	{"capacity 40: 38 requests in sequence", forty, sessions{count: 50, within: 5 * time.Second, checks: 38, sequential: true, stay: 38}},
	{"9/s in one region", usual, crowd{Count: 30, Rounds: 180, Every: time.Second / 9, Burst: 1, Regions: one}},
	{"9/s over three regions", usual, crowd{Count: 30, Rounds: 180, Every: time.Second / 9, Burst: 1, Regions: thirds}},
	{"8/s in one region, 20 ms deadline", usual, impatient{crowd{Count: 30, Rounds: 80, Every: time.Second / 8, Burst: 1, Regions: one}}},
}

// firstBurst is the time from a customer's first check in which their bucket finds its home.
const firstBurst = 4 * time.Second

// laterLines are customers in one region. Their first burst is played, and not counted.
var laterLines = []line{
	{"8/s", usual, steady(8, one)},
	{"4/s on 60 a minute", sixty, steady(4, one)},
	{"15 at once each 5 s", usual, bursts(15, 5*time.Second, one)},
	{"8/s, 20 ms deadline", usual, impatient{steady(8, one)}},
	{"15 at once each 5 s, 20 ms deadline", usual, impatient{bursts(15, 5*time.Second, one)}},
}

// roamingLines are customers who mostly call one region. Their first burst is not counted either.
var roamingLines = []line{
	{"8/s, and a stray each 100 s", usual, roaming{strays: true}},
	{"8/s, moving each 5 minutes", usual, roaming{moves: true}},
	{"8/s, strays and moves, 20 ms deadline", usual, impatient{roaming{strays: true, moves: true}}},
}

// remainingLines use up a slow limit at 10 checks a second.
var remainingLines = []line{
	{"100 a minute, 10/s in one region", hundred, paced(150)},
	{"100 a minute, 10/s in all regions in turn", hundred, paced(1)},
	{"100 a minute, 10/s, moving every 3 s", hundred, paced(30)},
}

func paced(stay int) sessions {
	return sessions{count: 30, within: time.Second, checks: 150, gap: 100 * time.Millisecond, sequential: true, stay: stay}
}

// suite is the lines of one table.
type suite struct {
	lines []line
	// uncounted is the time from each customer's first check whose answers are left out.
	uncounted time.Duration
}

var suites = map[string]suite{
	"usual": {lines: usualLines}, "distance": {lines: distanceLines}, "remaining": {lines: remainingLines},
	"later": {laterLines, firstBurst}, "roaming": {roamingLines, firstBurst},
}

func policyID(suite string, i int) string { return suite + "-" + strconv.Itoa(i) }

// keyless reports whether all traffic of the line shares one limit.
func (l line) keyless() bool {
	c, ok := l.traffic.(crowd)
	return ok && c.Count == 1
}

// mostly in the first region: so many requests for each one in the others.
func mostly(n int) []int { return append(slices.Repeat([]int{0}, n), 1, 2) }

// steady customers send so many requests a second for half a minute, at random instants.
func steady(rate int, regions []int) crowd {
	return crowd{Count: load / rate, Rounds: 30 * rate, Every: time.Second / time.Duration(rate), Burst: 1, Regions: regions}
}

// bursts come regularly, for half a minute.
func bursts(n int, every time.Duration, regions []int) crowd {
	return crowd{Count: load * int(every.Seconds()) / n, Rounds: int(30 * time.Second / every), Every: every, Burst: n, Regions: regions}
}

// five requests of each customer, one after the other.
func five(regions []int) crowd {
	return crowd{Count: 2000, Rounds: 5, Every: 5 * time.Second, Burst: 1, Regions: regions}
}

// linePolicies returns the document that the lines need.
func linePolicies() string {
	out := bytes.NewBufferString("policies:\n")
	for name, s := range suites {
		for i, l := range s.lines {
			numbers := fmt.Sprintf("capacity: %g, refillPerSecond: %g", l.Capacity, l.Refill)
			if l.Window > 0 {
				numbers = fmt.Sprintf("algorithm: sliding-log, limit: %g, window: %s", l.Capacity, l.Window)
			}
			if !l.keyless() {
				numbers += ", key: [customer]"
			}
			fmt.Fprintf(out, "  - {id: %s, match: {line: %[1]s}, onStoreFailure: local, %s}\n", policyID(name, i), numbers)
		}
	}
	return out.String()
}
