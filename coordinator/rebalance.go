package coordinator

import (
	"time"

	"github.com/weirhq/weir/splitter"
)

const (
	// step is the part of a limit that may change hands at a time. The bucket of a
	// region that grows may begin full, so each move lets a key pass a little more, once.
	step = 0.05
	// noise is too little to be worth a move.
	noise = 0.01
)

// Node is one limiter node.
type Node struct{ Region, Name string }

// Report is what a node told last.
type Report struct {
	// Demand by policy in tokens per second, denied ones included.
	Demand map[string]float64
	Seen   time.Time
}

// Division is how one limit is divided.
type Division struct {
	// Shares by region sum to 1.
	Shares map[string]float64
	// Moved is when they last changed.
	Moved time.Time
}

// Changes are new shares by policy and region; nil for a policy that is no more.
type Changes map[string]map[string]float64

// State is what a Store holds. It is shared: do not change it.
type State struct {
	// Now is the store's clock, which all its times are from.
	Now       time.Time
	Divisions map[string]Division // by policy
	Reports   map[Node]Report
}

// Demand returns what the nodes reported, by policy and region.
func (s State) Demand(nodes []Node) map[string]map[string]float64 {
	// Summing by region first takes one map access for each of the nodes × policies numbers.
	byRegion := map[string]map[string]float64{}
	for _, node := range nodes {
		if byRegion[node.Region] == nil {
			byRegion[node.Region] = map[string]float64{}
		}
		sums := byRegion[node.Region]
		for policy, d := range s.Reports[node].Demand {
			sums[policy] += d
		}
	}

	demand := map[string]map[string]float64{}
	for region, sums := range byRegion {
		for policy, d := range sums {
			if demand[policy] == nil {
				demand[policy] = map[string]float64{}
			}
			demand[policy][region] = d
		}
	}
	return demand
}

// LastReport returns when a node of the region last reported, or zero.
func (s State) LastReport(region string) (last time.Time) {
	for node, r := range s.Reports {
		if node.Region == region && r.Seen.After(last) {
			last = r.Seen
		}
	}
	return last
}

// View is what gossip shows.
type View struct {
	Living []Node
	// Lately holds the regions where a node lived within the last interval. It is nil
	// while nobody has watched for so long; then none is gone, and nothing is divided anew.
	Lately map[string]bool
}

// Limit is what Rebalance has to know of a policy.
type Limit struct {
	// Refill of one key in tokens per second.
	Refill float64
	// Full is how long an empty bucket needs to be full again, that of the slowest override counted.
	Full time.Duration
}

// Rebalance returns the shares that change.
//
// A new policy begins with even shares. Then they follow the demand, a step in each
// interval, or in each refill of the limit when that takes longer. They stand still
// while a living node has not reported since the last move, since it may not know of
// it, and while a region is missing. When that has lasted for an interval the region
// is gone, and the others get its share at once. One that is new, or comes back,
// begins with nothing, borrows, and grows in steps.
func Rebalance(s State, limits map[string]Limit, v View, interval time.Duration) Changes {
	changes := Changes{}
	for policy := range s.Divisions {
		if _, ok := limits[policy]; !ok {
			changes[policy] = nil
		}
	}
	fresh := s.Now.Add(-interval * 5 / 4) // nodes report once in an interval
	regions, heard := s.regions(v, fresh)
	if len(regions) == 0 {
		return changes // nobody is there to have a share
	}
	demand := s.Demand(v.Living)
	for policy, l := range limits {
		d, began := s.Divisions[policy]
		rest, wanted := max(interval, l.Full), map[string]float64{}
		for region := range regions {
			if d.Shares[region] == 0 {
				rest = interval // a region that has nothing is not kept waiting
			}
			wanted[region] = 0
			if began {
				// What one key may use counts as wanted where it is, so that a little
				// traffic, which any share can serve, moves nothing.
				wanted[region] = demand[policy][region] + l.Refill*d.Shares[region]
			}
		}
		may := !heard.Before(fresh) && heard.After(d.Moved) && s.Now.Sub(d.Moved) >= rest
		if target := splitter.Split(wanted); began {
			if next := d.next(target, may); next != nil {
				changes[policy] = next
			}
		} else if may && v.Lately != nil {
			changes[policy] = target
		}
	}
	return changes
}

// regions returns those that are not gone, and since when every living node has
// reported: never, when a region is missing.
func (s State) regions(v View, fresh time.Time) (regions map[string]bool, heard time.Time) {
	regions = map[string]bool{} // whether gossip sees it now
	for _, d := range s.Divisions {
		for region := range d.Shares {
			if v.Lately == nil || v.Lately[region] {
				regions[region] = false
			}
		}
	}
	for node, r := range s.Reports {
		if r.Seen.After(fresh) {
			regions[node.Region] = false // it is there, and this coordinator's gossip is cut off from it
		}
	}
	heard = s.Now
	for _, node := range v.Living {
		regions[node.Region] = true
		if seen := s.Reports[node].Seen; seen.Before(heard) {
			heard = seen
		}
	}
	for _, lives := range regions {
		if !lives {
			heard = time.Time{}
		}
	}
	return regions, heard
}

// next returns the shares on their way to the target, whose regions are those that
// are not gone; nil when they stay as they are.
func (d Division) next(target map[string]float64, may bool) map[string]float64 {
	free, moving := 0.0, 0.0
	for region, share := range d.Shares {
		if _, ok := target[region]; !ok {
			free += share
		}
	}
	for region, want := range target {
		moving += max(0, want-d.Shares[region])
	}
	if free == 0 && (!may || moving < noise) {
		return nil
	}
	next := map[string]float64{}
	for region, want := range target {
		if have := d.Shares[region]; free > 0 {
			next[region] = have + free*want
		} else {
			next[region] = have + (want-have)*min(1, step/moving)
		}
	}
	return next
}
