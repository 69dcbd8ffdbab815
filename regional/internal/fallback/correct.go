package fallback

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/memstore"
)

// Correct takes more from a whole limit on all nodes, or gives back if extra is negative. It returns how much it applied.
func (l *Limits) Correct(ctx context.Context, limit *quota.Limit, extra float64) float64 {
	e := Entry(limit, 0, "")
	applied := l.config.Store.Correct(e, extra)
	// A return that finds no room may have overtaken the message about its check.
	if applied > extra+memstore.Epsilon && l.config.Self.HasNeighbours() && background.Sleep(ctx, tellAfter*3/2) {
		applied += l.config.Store.Correct(e, extra-applied)
	}
	if applied >= 0 {
		l.Admitted(limit, applied)
	} else {
		l.untold.Update(func(open map[string]untold) { // nor may it overtake this node's own message
			if u, found := open[limit.Key]; found {
				delete(open, limit.Key)
				u.Age = time.Since(u.since)
				l.tellSoon(u.Charge)
			}
		})
		l.tellSoon(chargeOf(limit, applied))(ctx)
	}
	return applied
}
