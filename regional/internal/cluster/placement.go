package cluster

import (
	"slices"

	"github.com/weirhq/weir/quota"
)

// Placement says where a limit is kept, as seen from this region.
type Placement struct {
	// Region that this node charges: its own, or the key's fixed home.
	Region string
	// Share of the limit that is kept there.
	Share float64
	// TakenOver is the share of the refill that the part gets on top, while regions are silent.
	TakenOver float64
	// HasFixedHome says that one region, hashed or chosen, keeps the whole limit for all regions.
	HasFixedHome bool
	// SubBuckets that the region's part is spread over; 1 when it is not spread.
	SubBuckets int
	Tracking   quota.Tracking
	// Shareless says that a slow bucket has no estimate here, only because this region has no share of it.
	Shareless bool
	// Follows says that the bucket can have a learned home, as most buckets with a key can. The store then knows whether Share applies.
	Follows bool
}

// RefillShare is the share of the limit's refill that the part gets.
func (p *Placement) RefillShare() float64 { return p.Share + p.TakenOver }

// Divided reports whether the limit has other parts, in other regions or sub-buckets.
func (p *Placement) Divided() bool { return p.Share < 1 || p.SubBuckets > 1 }

// PlaceWhole places a limit that cannot be divided.
func (s *Self) PlaceWhole(p *quota.Policy, key string) Placement {
	if !p.Shared() {
		return Placement{Region: s.Region, Share: 1, SubBuckets: 1}
	}
	hashedHome := Pick(s.Active(), quota.Slot(key))
	return Placement{Region: hashedHome, Share: 1, HasFixedHome: true, SubBuckets: 1}
}

// PlaceAtChosenHome is PlaceWhole in the given region. If that is empty or not active, the hashed home applies.
func (s *Self) PlaceAtChosenHome(region string, p *quota.Policy, key string) Placement {
	if region != "" && slices.Contains(s.Active(), region) {
		return Placement{Region: region, Share: 1, HasFixedHome: true, SubBuckets: 1}
	}
	return s.PlaceWhole(p, key)
}

// Placed is a limit and its placement.
type Placed struct {
	quota.Limit
	Placement
}

// LocalShare is this node's fraction of a limit under onStoreFailure: local.
func (s *Self) LocalShare(place *Placement) float64 {
	nodes := len(s.Nodes())
	if place.HasFixedHome {
		nodes *= len(s.Regions())
	}
	return place.Share / float64(nodes)
}
