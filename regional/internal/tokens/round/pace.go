package round

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/regional/internal/cluster"
)

const (
	// measuredFor is how long a round's time counts. Heartbeats stand in afterwards.
	measuredFor = 2 * time.Second
	// fastestFor is how long checks share one result of Fastest.
	fastestFor = 20 * time.Millisecond
	// never is the time of a round with a region that cannot be reached.
	never = time.Duration(math.MaxInt64)
)

// Pace knows how long rounds take on this node. A busy node makes them slower than heartbeats.
type Pace struct {
	self    *cluster.Self
	mu      sync.Mutex
	recent  map[string]measurement // moving averages by region
	fastest atomic.Pointer[measurement]
}

type measurement struct {
	took time.Duration
	at   time.Time
}

// measure counts a reply, or a failure. A single late one does not make a region slow.
func (p *Pace) measure(region string, took time.Duration) {
	usual := p.self.RoundTrip(region)
	p.mu.Lock()
	defer p.mu.Unlock()
	if m := p.recent[region]; time.Since(m.at) < measuredFor {
		usual = m.took
	}
	p.recent[region] = measurement{took: usual + (min(took, 2*usual+GatherTime)-usual)/8, at: time.Now()}
}

// With returns how long a check would wait for a region's reply.
func (p *Pace) With(region string) time.Duration {
	if slices.Contains(p.self.Unreachable(), region) {
		return never
	}
	took := p.self.RoundTrip(region)
	p.mu.Lock()
	defer p.mu.Unlock()
	if m := p.recent[region]; time.Since(m.at) < measuredFor {
		took = max(took, m.took)
	}
	return took + GatherTime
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
