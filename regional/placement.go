package regional

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/weirhq/weir/quota"
)

// trackFromSeconds is the shortest refill time of a bucket with an estimate. A faster
// bucket is full again before a client could act on a better figure.
const trackFromSeconds = 30

// placement says where a limit is kept, as seen from this region.
type placement struct {
	// region that this node charges: its own, or the key's home.
	region string
	// share of the limit that is kept there.
	share float64
	// homed limits are kept whole in one region, for all regions.
	homed bool
	// subBuckets that the region's part is spread over; 1 when it is not spread.
	subBuckets int
	tracking   quota.Tracking
}

// divided reports whether the limit has other parts, in other regions or sub-buckets.
func (p *placement) divided() bool { return p.share < 1 || p.subBuckets > 1 }

// placeWhole places a limit that cannot be divided.
func (l *Limiter) placeWhole(p *quota.Policy, key string) placement {
	if !p.Shared() {
		return placement{region: l.Region, share: 1, subBuckets: 1}
	}
	return placement{region: pick(l.Peers.Regions(), quota.Slot(key)), share: 1, homed: true, subBuckets: 1}
}

// placeBucket places a token bucket. p is nil when another region knows a policy that this node does not.
func (l *Limiter) placeBucket(p *quota.Policy, b Bucket) placement {
	regions := len(l.Peers.Regions())
	if b.Capacity < float64(regions) {
		return l.placeWhole(p, b.Key)
	}
	place := placement{region: l.Region, share: 1, subBuckets: 1}
	if p != nil {
		place.subBuckets = max(1, p.SubBuckets)
	}
	if !p.Shared() {
		regions = 1
	} else if share, ok := l.Shares()[b.Policy]; ok {
		place.share = share
	} else {
		place.share = 1 / float64(regions)
	}
	if place.divided() && borrowWait(p) > 0 && b.Capacity >= trackFromSeconds*b.Refill {
		if _, ok := l.Store.(TrackingStore); ok {
			place.tracking = quota.Tracking{Share: place.share, Regions: regions}
		}
	}
	return place
}

// reachable returns the regions whose parts a check in this region can spend, nearest first.
func (l *Limiter) reachable(c *charge) []string {
	if borrowWait(c.Policy) == 0 {
		return []string{c.region}
	}
	return l.holders(c)
}

// holders returns the regions that hold a part of a bucket, nearest first.
func (l *Limiter) holders(c *charge) []string {
	if c.homed {
		return []string{c.region}
	}
	return append([]string{l.Region}, l.lenders(c.Policy)...)
}

// lenders returns the other regions that divide a policy's limits with this one.
func (l *Limiter) lenders(p *quota.Policy) []string {
	if !p.Shared() {
		return nil
	}
	return l.otherRegions()
}

func (l *Limiter) otherRegions() []string { return without(l.Peers.Regions(), l.Region) }

func without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name })
}

// pick chooses the same name for a key on every node, and moves few keys when the
// names change (rendezvous hashing).
func pick(names []string, key string) string {
	return slices.MaxFunc(names, func(a, b string) int {
		return cmp.Compare(xxhash.Sum64String(a+key), xxhash.Sum64String(b+key))
	})
}
