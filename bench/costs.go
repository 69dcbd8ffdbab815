package main

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// evenLoad is evenly spaced checks.
type evenLoad struct {
	// kind selects the policies.
	kind      string
	perSecond int
	duration  time.Duration
}

// parse reads the flags of a benchmark of costs, with the load as their default.
func (l evenLoad) parse(t *lab.Trial, f *lab.Flags, required ...string) (load evenLoad, runs int) {
	f.IntVar(&l.perSecond, "rate", l.perSecond, "checks a second, on all nodes together")
	f.DurationVar(&l.duration, "duration", l.duration, "length of each pass")
	f.IntVar(&runs, "runs", 3, "how often each set-up is measured")
	f.Parse(required...)
	t.Expect(runs%2 == 1, "-runs is %d; use an odd number", runs)
	t.Expect(l.checks() > 0, "a pass has no checks; raise -rate or -duration")
	return l, runs
}

func (l evenLoad) checks() int { return int(l.duration.Seconds() * float64(l.perSecond)) }

func (l evenLoad) request(customer int) *weirv1.CheckRequest {
	return &weirv1.CheckRequest{Attributes: map[string]string{"load": l.kind, "customer": strconv.Itoa(customer)}}
}

// send sends each check to a random node of its customer's region. Customer i calls region i modulo their number.
func (l evenLoad) send(t *lab.Trial, regions [][]chaos.Node, customerOf func(check int) int) *tally {
	random := rand.New(rand.NewPCG(3, 4))
	planned := make([]struct{ customer, node int }, l.checks())
	for i := range planned {
		planned[i].customer = customerOf(i)
		planned[i].node = random.IntN(len(regions[0]))
	}
	return count(t.Time(lab.AtRate(len(planned), l.perSecond), func(i int) error {
		p := planned[i]
		_, err := regions[p.customer%len(regions)][p.node].Check(t.Ctx, l.request(p.customer))
		return err
	}))
}

// errNotSustained says that checks failed under a load.
var errNotSustained = errors.New("the machine does not sustain the load")

// checkCost is what all servers use per check, including what they would use meanwhile without any.
type checkCost struct {
	consumption
	waited, p99 float64
}

// cost sends the load, and includes the work that follows it.
func (l evenLoad) cost(c *lab.Cluster, customerOf func(check int) int) checkCost {
	var v *tally
	used := consumedBy(c, func() {
		v = l.send(c.Trial, c.Clients(), customerOf)
		c.Expect(v.Err == nil, "%w; lower the rate: %d checks failed: %w", errNotSustained, v.Failed, v.Err)
		awaitQuiet(c)
	})
	if tail := used.seconds - l.duration.Seconds(); tail > 1 {
		used = used.since(idleSecond(c, 3*time.Second).times(tail))
	}
	return checkCost{used.times(1 / float64(v.Checks)), v.percent(v.Waited), v.Took(99)}
}

// awaitQuiet returns when no node holds usage that it has yet to sync or report.
func awaitQuiet(c *lab.Cluster) {
	for _, queue := range []string{"weir_quota_sync_lag_seconds", "weir_quota_report_lag_seconds"} {
		for _, n := range c.Nodes {
			for c.Metric(queue, n) != 0 {
				c.Sleep(time.Second)
			}
		}
	}
}

// alternate measures some set-ups in turn, so that a change in the machine's speed hits all. It returns the results of each.
func alternate[Result any](runs, setups int, measure func(setup, run int) Result) [][]Result {
	results := make([][]Result, setups)
	for run := range runs {
		for i := range setups {
			results[i] = append(results[i], measure(i, run))
		}
	}
	return results
}

// medianCost takes the median of each figure.
func medianCost(runs []checkCost) (middle checkCost) {
	figures := func(c *checkCost) []*float64 {
		return []*float64{&c.waited, &c.p99, &c.scripts, &c.micros, &c.ledgerMicros, &c.postgresMicros, &c.bytes, &c.reportBytes}
	}
	for i, figure := range figures(&middle) {
		values := make([]float64, len(runs))
		for n := range runs {
			values[n] = *figures(&runs[n])[i]
		}
		*figure = median(values)
	}
	return middle
}

// median returns the middle value, or the higher of the two in the middle.
func median(values []float64) float64 {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}
