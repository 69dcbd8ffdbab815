package main

import (
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

const (
	// pageChecks is the size of a page, and pageGap the time between its checks.
	pageChecks = 15
	pageGap    = 2 * time.Millisecond
	// calmGap makes 48 checks a minute.
	calmGap = time.Minute / 48
)

// pageLimit is that of the policy "page" in regionPolicies.
var pageLimit = chaos.Limit{Capacity: 20, Refill: 1}

// moment is a situation in which a region cannot get hold of a customer's tokens in time.
type moment struct {
	name      string
	regions   int
	roundTrip time.Duration
	// customers is how many arrive, evenly spaced, within the given time.
	customers int
	within    time.Duration
	// hurried checks have Envoy's default deadline.
	hurried bool
	// moves says that the customers have their homes in the first region, and go to the others.
	moves bool
	// dark says that the first region stops answering.
	dark bool
	// slower is added to the round trip.
	slower time.Duration
	// crowded moments need all the cores.
	crowded bool
}

const usualRoundTrip = 2 * chaos.OneWay

var moments = []moment{
	{name: "a new customer's page, 20 ms deadline", regions: 3, roundTrip: usualRoundTrip, customers: 30, within: 5 * time.Second, hurried: true},
	{name: "a move out of a lost region", regions: 3, roundTrip: usualRoundTrip, customers: 20, within: time.Second, moves: true, dark: true},
	{name: "a move between healthy regions, 20 ms deadline", regions: 3, roundTrip: usualRoundTrip, customers: 20, within: 4 * time.Second, moves: true, hurried: true},
	{name: "pages as the round trip rises to 400 ms", regions: 3, roundTrip: usualRoundTrip, customers: 30, within: 5 * time.Second, slower: 300 * time.Millisecond},
	{name: "300 pages within 2 s", regions: 3, roundTrip: usualRoundTrip, customers: 300, within: 2 * time.Second, crowded: true},
	{name: "200 pages within 2 s, five regions 230 ms apart", regions: 5, roundTrip: 230 * time.Millisecond, customers: 200, within: 2 * time.Second, crowded: true},
}

func selectedMoments(selects func(string) bool) []moment {
	return slices.DeleteFunc(slices.Clone(moments), func(m moment) bool { return !selects(m.name) })
}

// setup is one of the installations that play each moment.
type setup struct {
	label, weir string
	apart       bool
}

// sideBySide gives each moment regions of its own, and plays all at once when the last has started.
func (s setup) sideBySide(t *lab.Trial, some []moment, play func(i int, c *lab.Cluster)) {
	var starting sync.WaitGroup
	starting.Add(len(some))
	t.Each(len(some), func(i int) {
		t.Run(some[i].name, func(t *lab.Trial) {
			started := sync.OnceFunc(starting.Done)
			defer started()
			c := lab.Start(t, s.weir, lab.Layout{Regions: some[i].regions, Nodes: 2, RoundTrips: []time.Duration{some[i].roundTrip}, Apart: s.apart, Policies: regionPolicies})
			started()
			starting.Wait()
			play(i, c)
		})
	})
}

// prepare opens connections and loads scripts. It returns what the named customers were answered before the moment.
func (m moment) prepare(t *lab.Trial, nodes [][]chaos.Node, name string, customers int) [][]chaos.Answer {
	pagePolicy.play(t, nodes, "warm-up", m.pages(2*m.regions, time.Second))
	before := make([]schedule, customers)
	if m.moves {
		for i := range before {
			// The burst exceeds the region's share, which makes it the home. 13 tokens are left at the end.
			at := time.Second * time.Duration(i) / time.Duration(customers)
			before[i] = slices.Concat(series(0, at, 8, pageGap), series(0, at+calmGap, 4, calmGap))
		}
	}
	answers := pagePolicy.play(t, nodes, name, before)
	t.Sleep(time.Second)
	return answers
}

// begin causes the moment's fault.
func (m moment) begin(c *lab.Cluster) {
	c.Network.Stall(m.slower)
	if m.dark {
		c.Network.Cut(lab.RegionName(0))
		for _, n := range c.In(lab.RegionName(0)) {
			n.Pause()
		}
		c.Sleep(time.Second)
	}
}

// firstLive is the first of the regions that answer during the moment.
func (m moment) firstLive() int {
	if m.dark {
		return 1
	}
	return 0
}

// pages are new customers who each load a page in one region.
func (m moment) pages(customers int, within time.Duration) []schedule {
	all := make([]schedule, customers)
	for i := range all {
		all[i] = series(i%m.regions, within*time.Duration(i)/time.Duration(customers), pageChecks, pageGap)
	}
	return all
}

// withinLimit returns the moment's customers, of whom a central bucket would deny none.
func (m moment) withinLimit() []schedule {
	if !m.moves {
		return m.pages(m.customers, m.within)
	}
	all := make([]schedule, m.customers)
	for i := range all {
		region, at := 1+i%(m.regions-1), m.within*time.Duration(i)/time.Duration(m.customers)
		all[i] = slices.Concat(series(region, at, 10, pageGap), series(region, at+calmGap, 16, calmGap))
	}
	return all
}
