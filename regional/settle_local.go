package regional

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/memstore"
)

// correctRateLimit corrects a bucket or a log. A local one whose store is down is corrected in memory, which decides its checks.
// A bucket with a line is not, since its turns would change.
func (cs *adjustments) correctRateLimit(ctx context.Context, c *charge, a *Adjustment, checkedIn string, apply correction) ([]Correction, error) {
	results, err := cs.correctOnce(ctx, c, a, checkedIn, apply)
	if c.onFailure != quota.Local || c.Policy.MaxWait > 0 || !errors.Is(err, quota.ErrNotApplied) || cs.storeAnswers(ctx, c) {
		return results, err
	}
	result := Correction{Policy: c.Policy, Held: true, Repeated: cs.repeatsInMemory(ctx, c, a)}
	if result.Repeated {
		return []Correction{result}, nil
	}
	extra := float64(a.extra(c.Policy))
	if c.Window > 0 {
		extra = -1
	}
	if whole := cs.charger.whole; whole.Keeps(c.Policy) {
		result.Extra = whole.Correct(ctx, &c.Limit, extra)
	} else {
		result.Extra = cs.charger.local.Correct(cs.charger.localEntry(c), extra)
	}
	// Unless memory had the check, the store may have it. After a short pause, it gets a correction that the refill has not made moot.
	if result.Extra >= 0 {
		matters := cmp.Or(c.Window, memstore.RefillTime(math.Abs(extra)/max(c.Refill, epsilon)))
		cs.retryFor(min(matters, time.Minute), func() bool {
			if !cs.storeAnswers(ctx, c) {
				return false
			}
			_, err := cs.correctOnce(ctx, c, a, checkedIn, apply)
			return !errors.Is(err, quota.ErrNotApplied)
		})
	}
	return []Correction{result}, nil
}

func (cs *adjustments) storeAnswers(ctx context.Context, c *charge) bool {
	ctx, cancel := context.WithTimeout(ctx, cluster.PeerTimeout(c.Policy))
	defer cancel()
	_, err := cs.stores.takeIn(ctx, c.Region, c.blocker().entry)
	return err == nil
}

func (cs *adjustments) repeatsInMemory(ctx context.Context, c *charge, a *Adjustment) bool {
	if a.ID == "" {
		return false
	}
	results, _ := cs.charger.local.Take(ctx, []quota.Entry{a.marker(c)}) // memory does not fail
	return !results[0][0].OK
}

// hear takes note of a correction that a neighbour has made without the store.
func (l *Limiter) hear(c outage.Charge) {
	if c.Sum != nil {
		l.records.Neighbours.Hear(*c.Sum)
	} else {
		l.floods.Forget(c.Key)
	}
}
