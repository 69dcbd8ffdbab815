package usage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirhq/weir/internal/control/paging"
	"github.com/weirhq/weir/internal/model/optional"
	"github.com/weirhq/weir/quota"
)

// retention says how long entries are kept after their period ends. A field that is not set deletes nothing.
type retention struct{ all, hourly, daily time.Duration }

func (l *Ledger) prune(ctx context.Context, now time.Time) (err error) {
	if l.retention.all > 0 {
		err = l.store.Prune(ctx, now.Add(-l.retention.all))
	}
	for kind, keep := range map[string]time.Duration{quota.PeriodHour: l.retention.hourly, quota.PeriodDay: l.retention.daily} {
		if keep > 0 {
			err = errors.Join(err, l.pruneKind(ctx, kind, now.Add(-keep)))
		}
	}
	return err
}

// pruneKind deletes the old entries of one kind of period, whose labels sort together.
func (l *Ledger) pruneKind(ctx context.Context, kind string, endedBefore time.Time) error {
	store, ok := l.store.Store.(optional.UsageDeleter)
	if !ok {
		return fmt.Errorf("%w: a retention for each %s needs a store with a Delete method", errors.ErrUnsupported, kind)
	}
	prefix := kind + ":"
	q := Query{Filter: Filter{EndsBefore: endedBefore}, Order: OldestFirst, After: &Cursor{Period: prefix}, Limit: paging.Max}
	for {
		entries, err := l.store.Find(ctx, q)
		if err != nil {
			return err
		}
		var keys []string
		for _, e := range entries {
			if strings.HasPrefix(e.Account.Period, prefix) {
				keys = append(keys, e.Account.Key)
				q.After = cursorOf(e)
			}
		}
		if err := store.Delete(ctx, keys); err != nil || len(keys) < q.Limit {
			return err
		}
	}
}
