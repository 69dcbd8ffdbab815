package tokens

import (
	"context"
	"time"

	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
)

// replicateAfter is how long charges for other regions are collected.
const replicateAfter = 100 * time.Millisecond

// Replicate charges the other regions soon, or refunds them a negative cost.
// A charge that is lost on the way is admitted on top of the limit.
func (k *Bank) Replicate(c *cluster.Placed, cost float64) {
	k.replicas.Update(func(spent map[Bucket]float64) { spent[parts.BucketOf(c)] += cost })
}

func (k *Bank) sendReplicas(spent map[Bucket]float64) {
	for b, cost := range spent {
		t := Transfer{Bucket: b, Op: parts.Replicate, Amount: cost}
		if cost < 0 {
			t.Op, t.Amount = parts.Deposit, -cost
		}
		k.work.Go(func() { k.TransferAll(context.Background(), k.self.OtherRegions(), t) })
	}
}
