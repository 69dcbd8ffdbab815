package main

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

const (
	// honestCustomers is the number of each kind. It divides evenly among 16 nodes.
	honestCustomers = 32
	// betweenPages lets the bucket refill for the second page.
	betweenPages = 16 * time.Second
	// greedyCustomers is the number of each kind, so that some are on every shard.
	greedyCustomers = 4
	// persistentGap is longer than the 100 ms within which nodes tell each other, so its checks are no burst.
	persistentGap = 125 * time.Millisecond
)

// outageAnswers holds what the customers of one policy were answered, by customer.
type outageAnswers struct {
	// pages and steady customers stay within the limit, in the region that loses its Redis. Those elsewhere are of both kinds.
	pages, steady, elsewhere [][]chaos.Answer
	// persistent customers ask all nodes for too much throughout. Bursting ones begin during the fault, on all nodes of its region at once.
	persistent, bursting [][]chaos.Answer
	// began and ended are the times of the fault.
	began, ended time.Time
}

// play starts the regions, and returns the answers under each policy.
func (o outage) play(t *lab.Trial, weir string) []outageAnswers {
	c := lab.Start(t, weir, o.Layout)
	connections := dialGRPC(c)
	honest, greedy := eachNode(connections), eachNode(connections)
	if o.hurried {
		honest = withDeadlines(honest)
		greedy = eachNode(announcingDeadlines(c))
	}
	for _, p := range o.policies { // opens the connections and loads the scripts
		p.play(t, eachNode(connections), "warm-up", []schedule{roundRobin(len(honest), 0, len(honest), 10*time.Millisecond)})
	}
	if o.saturated {
		saturate(t)
	}

	answers := make([]outageAnswers, len(o.policies))
	var customers sync.WaitGroup
	defer customers.Wait()
	for i, p := range o.policies {
		a := &answers[i]
		customers.Go(func() { a.pages = p.play(t, honest[:o.Nodes], "pages", twoPages(o.Nodes)) })
		customers.Go(func() { a.steady = p.play(t, honest[:o.Nodes], "steady", steadyChecks(o.Nodes)) })
		if others := honest[o.Nodes:]; len(others) > 0 {
			customers.Go(func() {
				a.elsewhere = p.play(t, others, "elsewhere", slices.Concat(twoPages(len(others)), steadyChecks(len(others))))
			})
		}
		customers.Go(func() { a.persistent = p.play(t, greedy, "persistent", o.persistent(p.Limit)) })
		customers.Go(func() { a.bursting = p.play(t, greedy, "bursting", o.bursting(p.Limit)) })
	}
	t.Sleep(outageMargin + o.spared)
	began := time.Now()
	o.fault(t, c.Stores[0], outageTime-2*o.spared)
	for i := range answers {
		answers[i].began = began
		answers[i].ended = time.Now()
	}
	return answers
}

// eachNode makes every node a region of its own, so that a schedule chooses the node.
func eachNode(regions [][]chaos.Node) [][]chaos.Node {
	return slices.Collect(slices.Chunk(slices.Concat(regions...), 1))
}

// roundRobin is evenly spaced checks on one node after the other.
func roundRobin(nodes int, from time.Duration, checks int, gap time.Duration) schedule {
	s := series(0, from, checks, gap)
	for i := range s {
		s[i].region = i % nodes
	}
	return s
}

// twoPages are customers who each load two pages through one node.
func twoPages(nodes int) []schedule {
	all := make([]schedule, honestCustomers)
	for i := range all {
		at := outageMargin + (outageTime-betweenPages)*time.Duration(i)/honestCustomers
		all[i] = slices.Concat(series(i%nodes, at, pageChecks, pageGap), series(i%nodes, at+betweenPages, pageChecks, pageGap))
	}
	return all
}

// steadyChecks are customers who each send 48 checks a minute to one node.
func steadyChecks(nodes int) []schedule {
	all := make([]schedule, honestCustomers)
	for i := range all {
		all[i] = series(i%nodes, outageMargin+calmGap*time.Duration(i)/honestCustomers, int(outageTime/calmGap), calmGap)
	}
	return all
}

// persistent customers also empty what Redis holds, on one node, before the fault and after it.
func (o outage) persistent(l chaos.Limit) []schedule {
	const duration = outageTime + 2*outageMargin
	all := make([]schedule, greedyCustomers)
	for i := range all {
		at := time.Second * time.Duration(i) / greedyCustomers
		all[i] = roundRobin(o.Regions*o.Nodes, at, int(duration/persistentGap), persistentGap)
		for _, burstAt := range []time.Duration{at, at + duration} {
			all[i] = append(all[i], series(i%o.Nodes, burstAt, int(l.Capacity), pageGap)...)
		}
		slices.SortFunc(all[i], func(a, b plannedCheck) int { return cmp.Compare(a.at, b.at) })
	}
	return all
}

// bursting customers send each node a capacity at once. They go on until the fault nearly ends, which shows whether a burst is paid for.
func (o outage) bursting(l chaos.Limit) []schedule {
	end := outageMargin + outageTime - o.spared - time.Second
	all := make([]schedule, greedyCustomers)
	for i := range all {
		at := outageMargin + o.spared + time.Duration(i+1)*1100*time.Millisecond
		after := at + time.Second
		all[i] = slices.Concat(roundRobin(o.Nodes, at, o.Nodes*int(l.Capacity), 0), roundRobin(o.Nodes, after, int((end-after)/greedyGap), greedyGap))
	}
	return all
}
