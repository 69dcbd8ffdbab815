package tokens

import (
	"context"

	"github.com/weirhq/weir/regional/internal/cluster"
)

// Forget drops this node's cached denial of a key.
func (k *Bank) Forget(ctx context.Context, n Notice) {
	k.Rounds.Forget(n.Key, n.Reset)
	held, _ := k.leases.Load(n.Key)
	if p, ok := held.(*lease); ok {
		p.forget(n)
	}
	if n.Reset {
		k.NoteReset(n.Key)
		_ = k.local.Give(ctx, n.Key, "") // memory does not fail
		k.whole.Reset(ctx, n.Key)
	}
}

// NotifyRegion calls Forget on every node of this region. A node that misses
// the notice denies for at most maxDenialAge.
func (k *Bank) NotifyRegion(ctx context.Context, n Notice) {
	k.Forget(ctx, n)
	k.self.Laggards.Broadcast(ctx, k.work, k.self.Neighbours(), func(node string) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cluster.NeighbourWait)
		defer cancel()
		return k.peers.Forget(ctx, node, n)
	})
}
