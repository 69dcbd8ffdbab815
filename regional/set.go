package regional

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// memberSet is what sliding logs and concurrency limits have in common: a set in the
// key's home region with one member per request.
type memberSet struct{}

func (memberSet) planMember(l *Limiter, c *charge, k *check, member string) {
	c.Placement = l.self.PlaceAtChosenHome(k.chosenHome(&c.Limit), c.Policy, c.Key)
	c.entry.Member, c.entry.Cost, c.need = member, min(1, c.entry.Cost), min(1, c.need)
}

func (memberSet) interpret(_ *Limiter, c *charge, _ quota.Result) {
	if c.state == denied && c.wait == 0 {
		c.wait = max(c.Window, c.LockFor)
		if c.need > c.Capacity {
			c.wait = Never
		}
	}
}

func (memberSet) undo(ctx context.Context, l *Limiter, c *charge) {
	if l.stores.removeIn(ctx, c.Region, c.entry) != nil && !c.namedMember {
		l.stores.removeLater(c.Region, c.entry)
	}
}

// look sends the real entry together with one that never fits. The store then takes
// nothing, but still says how long the real one has to wait.
func (memberSet) look(ctx context.Context, l *Limiter, c *charge) {
	ctx, cancel := context.WithTimeout(ctx, cluster.PeerTimeout(c.Policy))
	defer cancel()
	entry := c.entry
	entry.Cost = c.need
	results, err := l.stores.takeIn(ctx, c.Region, entry, quota.Entry{Key: c.Key + "#look", Cost: 1})
	if err != nil {
		c.parts = []Part{{Region: c.Region}}
		l.charger.lookWithoutStore(ctx, c, err)
		return
	}
	c.parts = []Part{{Region: c.Region, Answered: true, Remaining: results[0].Left}}
	l.charger.recordResults([]*charge{c}, results, c.route.source())
}

func (memberSet) reset(ctx context.Context, l *Limiter, c *charge) error {
	return l.deleteEverywhere(ctx, []quota.Entry{{Key: c.Key}})
}

// slidingLog is the algorithm sliding-log.
type slidingLog struct{ memberSet }

func (s slidingLog) plan(l *Limiter, c *charge, k *check) { s.planMember(l, c, k, rand.Text()) }

// correction frees one entry for a Refund. A log counts requests, so Settle leaves it alone.
func (slidingLog) correction(l *Limiter, c *charge, a *Adjustment) correction {
	if !a.Refund {
		return nil
	}
	return a.ifChanged(c.Policy, func(ctx context.Context, _ float64) (float64, error) {
		ctx, cancel := context.WithTimeout(ctx, cluster.PeerTimeout(c.Policy))
		defer cancel()
		var freed bool
		var err error
		if c.Region == l.Region {
			freed, err = l.FreeNewest(ctx, c.Key, c.Window)
		} else {
			freed, err = l.peers.get().FreeNewest(ctx, c.Region, c.Key, c.Window)
		}
		switch {
		case errors.Is(err, errors.ErrUnsupported): // an older node or store; the result says that nothing was freed
			return 0, nil
		case err != nil || !freed:
			return 0, err
		}
		return -1, nil
	})
}

// FreeNewest removes the newest entry of a sliding log whose home is this region.
func (l *Limiter) FreeNewest(ctx context.Context, key string, window time.Duration) (bool, error) {
	if store := l.store.get().logs; store != nil {
		return store.FreeNewest(ctx, key, window)
	}
	return false, errors.ErrUnsupported
}
