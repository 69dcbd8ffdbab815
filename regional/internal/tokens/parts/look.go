package parts

import (
	"context"
	"time"

	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// Part is the state of a bucket in one region.
type Part struct {
	Region string
	// Left in the part, and how much of it is Available to a check of this region.
	Left, Available float64
	// Overdraft is what a check of this region could take instead, because other tokens are out of reach.
	Overdraft float64
	// Err is why the region did not answer.
	Err error
}

// Look reads the parts that a check of this region can spend, nearest first.
func (k *Keeper) Look(ctx context.Context, c *cluster.Placed) []Part {
	return k.surveyAtRest(ctx, BucketOf(c), k.reachable(c)).Parts(c)
}

// Parts describes the replies to a read, of which the first is the nearest region's.
func (all Replies) Parts(c *cluster.Placed) (parts []Part) {
	for i, r := range all {
		p := Part{Region: r.Region, Left: r.Left, Available: r.Left, Err: r.Err}
		if i > 0 {
			p.Available -= max(0, min(r.Left, r.Share*reserve(c)))
		}
		parts = append(parts, p)
	}
	return parts
}

// surveyAtRest surveys a bucket, and once more if its estimate suggests that tokens were in transit.
func (k *Keeper) surveyAtRest(ctx context.Context, b Bucket, regions []string) Replies {
	began := time.Now()
	parts := k.survey(ctx, b, regions)
	if excess, ok := k.Estimates.excess(parts); !ok || excess < 0.5 {
		return parts
	}
	select {
	case <-ctx.Done():
		return parts
	case <-time.After(time.Since(began) + 2*round.SurplusWait):
	}
	if again := k.survey(ctx, b, regions); len(again.answered()) == len(again) {
		return again
	}
	return parts
}
