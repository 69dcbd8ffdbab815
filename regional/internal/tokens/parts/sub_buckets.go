package parts

import (
	"context"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// nextSubBucket takes a key's sub-buckets in turn. A random choice would leave some of them full, wasting their refill.
func (k *Keeper) nextSubBucket(key string, n int) int {
	turn := &k.turns[xxhash.Sum64String(key)%uint64(len(k.turns))]
	if next := turn.Add(1); next%256 != 1 {
		return int(next % uint32(n))
	}
	return int(turn.Add(k.draw()%64) % uint32(n)) // nodes, and keys that share a counter, must not stay in step
}

// draw returns the next number of a sequence that looks random, and depends only on the node's name. A simulation can thus be repeated.
func (k *Keeper) draw() uint32 {
	var space [128]byte
	return uint32(xxhash.Sum64(binary.LittleEndian.AppendUint64(append(space[:0], k.self.Node...), k.draws.Add(1))) >> 32)
}

// transferSpread applies a transfer to a part that is spread over sub-buckets. Their estimate
// is kept under the undivided key.
func (k *Keeper) transferSpread(ctx context.Context, t Transfer, place *cluster.Placement, tally quota.Tally) (quota.Balance, error) {
	// Uneven sub-buckets leave a debt at different times, and slow ones stay uneven for long.
	// A withdrawal of everything needs all of them. Otherwise it is better to visit as few as possible.
	evenly := t.Op == Debit || t.Op == Credit || t.Fraction == 1 || place.Tracking.Enabled()
	if t.Op == Replicate {
		evenly = t.Amount*float64(place.SubBuckets) > place.Share*t.Capacity
	}
	sum, err := k.visitSubBuckets(ctx, t, place, evenly)
	if rest := t; err == nil && evenly && sum.Moved > 0 && sum.Moved < t.Amount-epsilon {
		rest.Amount, rest.Fraction = t.Amount-sum.Moved, 0
		var more quota.Balance
		more, err = k.visitSubBuckets(ctx, rest, place, false)
		if t.Op.adds() {
			sum.Left += more.Moved
		} else {
			sum.Left -= more.Moved
		}
		sum.Moved += more.Moved
	}
	if err != nil && sum.Moved > 0 {
		if t.Op == Withdraw {
			return sum, nil // the tokens of the shards that answered
		}
		return sum, cluster.PartlyApplied(err)
	}
	if err == nil && (t.Op == Read || tally != quota.Tally{}) {
		sum.Estimate = k.Estimates.tally(ctx, t.Bucket, place, tally).Estimate
	}
	return sum, err
}

// visitSubBuckets moves an equal amount in each sub-bucket, or else stops once the whole
// amount has moved and extrapolates the level of the rest.
func (k *Keeper) visitSubBuckets(ctx context.Context, t Transfer, place *cluster.Placement, evenly bool) (sum quota.Balance, err error) {
	n, first, visited := place.SubBuckets, int(k.draw()>>1)%place.SubBuckets, 0
	for done := false; !done && visited < n; visited++ {
		sub := t
		sub.Key, sub.Amount = quota.SubKey(t.Key, (first+visited)%n), max(0, t.Amount-sum.Moved)
		if evenly {
			sub.Amount /= float64(n - visited)
		}
		moved, left, err := k.store.Lend(ctx, sub.LoanFor(place.Share/float64(n), place.RefillShare()/float64(n)))
		if err != nil {
			return sum, err
		}
		sum.Moved, sum.Left = sum.Moved+moved, sum.Left+left
		done = !evenly && t.Amount > 0 && sum.Moved > t.Amount-epsilon
	}
	sum.Left *= float64(n) / float64(visited)
	return sum, nil
}
