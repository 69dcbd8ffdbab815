package coordinator

import (
	"time"

	"github.com/weirhq/weir/splitter"
)

const (
	// step is the part of a limit that may change hands at a time. Nodes hear of a move at
	// slightly different times, and in between a key can gain or lose that much.
	step = 0.05
	// noise is too little to be worth a move.
	noise = 0.01
	// minInertia is the least tokens per interval that count as wanted where the shares are.
	minInertia = 100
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
	paces := make(map[string]pace, len(limits))
	for policy, l := range limits {
		paces[policy] = oncePerRefill(l, interval)
	}
	return rebalance(s, paces, v, interval)
}

// rebalance is Rebalance with any pace.
func rebalance(s State, paces map[string]pace, v View, interval time.Duration) Changes {
	changes := Changes{}
	for policy := range s.Divisions {
		if _, ok := paces[policy]; !ok {
			changes[policy] = nil
		}
	}

	fresh := s.Now.Add(-interval * 5 / 4) // nodes report once in an interval
	regions, heard := s.regions(v, fresh)
	if len(regions) == 0 {
		return changes // nobody is there to have a share
	}
	allReport := !heard.Before(fresh)

	demand := s.Demand(v.Living)
	for policy, p := range paces {
		d, began := s.Divisions[policy]
		if !began {
			if allReport && v.Lately != nil {
				changes[policy] = d.target(regions, nil, 0) // even shares
			}
			continue
		}

		target := d.target(regions, demand[policy], max(p.refill, minInertia/interval.Seconds()))
		distance := d.distanceTo(target)
		if d.leavesOut(regions) {
			p.rest = min(p.rest, interval) // a region that has nothing is not kept waiting
		}

		rested := s.Now.Sub(d.Moved)
		due := rested >= p.rest && heard.After(d.Moved) && distance >= noise
		catchingUp := p.catchesUp && rested >= interval/looks-lookMargin(interval) &&
			farFrom(distance, sum(demand[policy])*interval.Seconds())

		switch free := d.outside(regions); {
		case free > 0:
			changes[policy] = d.plus(free, target)
		case allReport && (due || catchingUp):
			changes[policy] = d.towards(target, min(1, step/distance))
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

// target returns the shares that suit a demand. inertia, in tokens per second, counts as wanted
// where the shares are now, so that a little traffic, which any share can serve, moves little.
func (d Division) target(regions map[string]bool, demand map[string]float64, inertia float64) map[string]float64 {
	wanted := map[string]float64{}
	for region := range regions {
		wanted[region] = demand[region] + inertia*d.Shares[region]
	}
	return splitter.Split(wanted)
}

// distanceTo returns the part of the limit that has to change hands to reach a target.
func (d Division) distanceTo(target map[string]float64) (distance float64) {
	for region, want := range target {
		distance += max(0, want-d.Shares[region])
	}
	return distance
}

// leavesOut reports whether one of the regions has no share.
func (d Division) leavesOut(regions map[string]bool) bool {
	for region := range regions {
		if d.Shares[region] == 0 {
			return true
		}
	}
	return false
}

// outside returns the shares of the regions that are gone.
func (d Division) outside(regions map[string]bool) (free float64) {
	for region, share := range d.Shares {
		if _, stays := regions[region]; !stays {
			free += share
		}
	}
	return free
}

// plus returns the shares of the target's regions, with a free share divided as the target is.
func (d Division) plus(free float64, target map[string]float64) map[string]float64 {
	next := map[string]float64{}
	for region, want := range target {
		next[region] = d.Shares[region] + free*want
	}
	return next
}

// towards returns the shares at a fraction of their way to a target.
func (d Division) towards(target map[string]float64, fraction float64) map[string]float64 {
	next := map[string]float64{}
	for region, want := range target {
		next[region] = d.Shares[region] + fraction*(want-d.Shares[region])
	}
	return next
}
