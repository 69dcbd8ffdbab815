package regional

import (
	"context"
	"slices"

	"github.com/weirhq/weir/regional/internal/cluster"
)

// Heartbeat is a node's answer to another region that watches it.
type Heartbeat struct {
	// Hears lists the regions that answer the node's own heartbeats.
	Hears []string
	// Shares of its region by policy, if they were asked for. The caller must not change them.
	Shares map[string]float64
	// EvenShare is the region's share of every other policy.
	EvenShare float64
}

// HeartbeatPeers is Peers with the call that WatchRegions needs.
type HeartbeatPeers interface {
	// Heartbeat calls the Limiter's method on any node of another region. It returns
	// errors.ErrUnsupported for a node that answers but does not know the call.
	Heartbeat(ctx context.Context, region string, withShares bool) (Heartbeat, error)
}

// Heartbeat answers another region from memory.
func (l *Limiter) Heartbeat(withShares bool) Heartbeat {
	return Heartbeat(l.tokens.Heartbeat(withShares))
}

// WatchRegions sends heartbeats until ctx ends. Meanwhile the regions that answer take over the refill of
// those that do not, for token buckets that are not closed. It returns at once without HeartbeatPeers.
func (l *Limiter) WatchRegions(ctx context.Context) {
	if peers, ok := l.Peers.(HeartbeatPeers); ok {
		l.self.Watch(ctx, func(ctx context.Context, region string, withShares bool) (cluster.Heartbeat, error) {
			h, err := peers.Heartbeat(ctx, region, withShares)
			return cluster.Heartbeat(h), err
		})
	}
}

// SilentRegions returns the regions that no reachable region hears.
func (l *Limiter) SilentRegions() []string { return slices.Clone(l.self.Silent()) }
