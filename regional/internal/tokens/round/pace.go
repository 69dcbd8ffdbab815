package round

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/regional/internal/cluster"
)

const (
	// fastestFor is how long checks share one result of Fastest.
	fastestFor = 20 * time.Millisecond
	// never is the time of a round with a region that cannot be reached.
	never = time.Duration(math.MaxInt64)
)

// Pace knows how long rounds take on this node.
type Pace struct {
	self    *cluster.Self
	fastest atomic.Pointer[measurement]
}

type measurement struct {
	took time.Duration
	at   time.Time
}

// measure counts a reply, or a failure.
func (p *Pace) measure(region string, took time.Duration) {
	p.self.Health(region).Rounds.Note(took, p.self.RoundTrip(region), GatherTime)
}

// With returns how long a check would wait for a region's reply.
func (p *Pace) With(region string) time.Duration {
	if slices.Contains(p.self.Unreachable(), region) {
		return never
	}
	return p.self.Health(region).Rounds.Usual(p.self.RoundTrip(region)) + GatherTime
}

// Fastest returns how long a check would wait for the first reply of any other region.
func (p *Pace) Fastest() time.Duration {
	m := p.fastest.Load()
	if m == nil || time.Since(m.at) > fastestFor {
		m = &measurement{took: never, at: time.Now()}
		for _, region := range cluster.Without(p.self.Active(), p.self.Region) {
			m.took = min(m.took, p.With(region))
		}
		p.fastest.Store(m)
	}
	return m.took
}

// AllWithin reports whether every other active region replies in this time.
func (p *Pace) AllWithin(d time.Duration) bool {
	slow := func(region string) bool { return region != p.self.Region && p.With(region) > d }
	return len(p.self.Unreachable()) == 0 && !slices.ContainsFunc(p.self.Active(), slow)
}
