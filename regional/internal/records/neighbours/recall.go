package neighbours

import (
	"context"
	"slices"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Recall returns what the other nodes of this region remember or hold of some records, by key.
// For about a second after the store has failed or returned, no copy that answers has all of that.
func (l *Link) Recall(ctx context.Context, keys ...string) map[string]quota.Record {
	if len(keys) == 0 {
		return nil
	}

	nodes := l.Holders()
	replies := make([][]quota.Usage, len(nodes))
	background.Parallel(nodes, func(i int, node string) {
		_ = l.Call(ctx, node, cluster.NeighbourWait, func(ctx context.Context, h outage.Holder) (err error) { // the others may answer
			replies[i], err = h.Recall(ctx, keys)
			return err
		})
	})

	records := map[string]quota.Record{}
	for _, u := range slices.Concat(replies...) {
		u.Record.Compared = false // a node cannot vouch for a copy
		records[u.Account.Key] = records[u.Account.Key].Merge(u.Record)
	}
	return records
}
