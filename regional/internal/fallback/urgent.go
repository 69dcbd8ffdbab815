package fallback

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// tellSoonAfter is short because callers wait for it, and no debt makes up for a slot too many.
const tellSoonAfter = 5 * time.Millisecond

// urgentChange is a change of a slot, or a correction, that the other nodes have yet to hear of.
type urgentChange struct {
	untold
	// told is closed once they have answered, failed or taken too long.
	told chan struct{}
}

// tellSoon queues a change. Its result waits for the other nodes.
func (l *Limits) tellSoon(c outage.Charge) (await func(context.Context)) {
	change := urgentChange{untold{c, time.Now().Add(-c.Age)}, make(chan struct{})}
	if !l.config.Self.HasNeighbours() {
		return func(context.Context) {}
	}
	l.urgent.Update(func(open map[string][]urgentChange) { open[c.Key] = append(open[c.Key], change) })
	return func(ctx context.Context) {
		select {
		case <-change.told:
		case <-ctx.Done():
		case <-time.After(cluster.NeighbourWait):
		}
	}
}

// tellUrgent keeps the changes of a limit in order, and drops none: a lost release would deny an honest caller.
func (l *Limits) tellUrgent(collected map[string][]urgentChange) {
	var all []untold
	for _, changes := range collected {
		for _, c := range changes {
			all = append(all, c.untold)
			defer close(c.told)
		}
	}
	l.send(all)
}
