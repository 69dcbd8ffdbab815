package neighbours

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// greetEvery is how often a new process looks for nodes that gossip has added.
const greetEvery = 100 * time.Millisecond

// Greet has a new process ask each other node for its sums, in the background. Further calls do nothing.
// After a quick restart, the others would not notice that it has forgotten them.
//
//nolint:contextcheck,nolintlint // the finding would be at the callers of SetPolicies
func (l *Link) Greet() { l.greeted.Do(func() { l.cfg.Work.Go(l.greetAll) }) }

func (l *Link) greetAll() {
	asked := map[string]bool{l.cfg.Self.Node: true}
	for range retellEvery / greetEvery {
		for _, node := range l.cfg.Peers.Holders() {
			if !asked[node] {
				asked[node] = true
				l.cfg.Work.Go(func() { l.greet(node) })
			}
		}
		if !l.cfg.Work.Sleep(greetEvery) {
			return
		}
	}
}

func (l *Link) greet(node string) {
	ctx, cancel := context.WithTimeout(l.cfg.Work.Context(), callTimeout)
	defer cancel()

	sums, _ := l.cfg.Peers.Holder(node).ReadSums(ctx, nil) // the node tells them again in any case
	l.Hear(sums...)
}

// fetchedFrom is how many nodes a new process asks, since some of them may be new too.
const fetchedFrom = 3

// FetchIfNew asks other nodes for the sums of some records, unless they have had the time to tell them.
// A decision without the store waits for that, and so also gets the sums of a node that hangs.
func (l *Link) FetchIfNew(ctx context.Context, keys []string) {
	if len(keys) == 0 || time.Now().After(l.newUntil()) {
		return
	}

	nodes := l.Holders()
	background.Parallel(nodes[:min(len(nodes), fetchedFrom)], func(_ int, node string) {
		_ = l.Call(ctx, node, cluster.NeighbourWait, func(ctx context.Context, h outage.Holder) error { // the others may answer
			sums, err := h.ReadSums(ctx, keys)
			l.Hear(sums...)
			return err
		})
	})
}
