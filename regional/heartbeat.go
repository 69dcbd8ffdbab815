package regional

import (
	"context"
	"slices"

	"github.com/weirhq/weir/regional/internal/cluster"
)

// Heartbeat is a node's answer to another region that watches it.
type Heartbeat = cluster.Heartbeat

// Heartbeat answers another region from memory.
func (l *Limiter) Heartbeat(withShares bool) Heartbeat { return l.tokens.Heartbeat(withShares) }

// WatchRegions sends heartbeats until ctx ends. Meanwhile the regions that answer take over the refill of
// those that do not, for token buckets that are not closed.
func (l *Limiter) WatchRegions(ctx context.Context) { l.self.Watch(ctx, l.Peers.Heartbeat) }

// SilentRegions returns the regions that no reachable region hears.
func (l *Limiter) SilentRegions() []string { return slices.Clone(l.self.Silent()) }
