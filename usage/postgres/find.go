package postgres

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/weirhq/weir/policystore/postgres"
	"github.com/weirhq/weir/usage"
)

// orders holds each order's sort clause, and the condition for rows after a cursor.
var orders = map[usage.Order]struct{ by, after string }{
	usage.OldestFirst:  {`period, key`, `(period, key) > (@after_period, @after_key)`},
	usage.NewestFirst:  {`period DESC, key DESC`, `(period, key) < (@after_period, @after_key)`},
	usage.FullestFirst: {`percent DESC, key DESC`, `(percent, key) < (@after_percent, @after_key)`},
}

// Find implements usage.EntryStore.
func (s *Store) Find(ctx context.Context, q usage.Query) (entries []usage.Entry, err error) {
	var batch pgx.Batch // runs as one implicit transaction
	requireRestored(&batch)
	if q.Order == usage.OldestFirst {
		// An export must walk the index. Without statistics on a new period, the
		// planner would sort the whole period again for each page.
		batch.Queue(`SELECT set_config('enable_sort', 'off', true)`)
	}
	batch.Queue(selectEntries(q)).Query(func(rows pgx.Rows) (err error) {
		entries, err = pgx.CollectRows(rows, scanEntry)
		return err
	})
	err = s.pool.SendBatch(ctx, &batch).Close()
	return entries, postgres.Translate(err)
}

func selectEntries(q usage.Query) (string, pgx.NamedArgs) {
	conditions := []string{`true`}
	where := func(applies bool, condition string) {
		if applies {
			conditions = append(conditions, condition)
		}
	}
	where(q.Meter != "", `meter = @meter`)
	where(q.Period != "", `period = @period`)
	where(len(q.Customer) > 0, `hashtextextended(customer, 0) = hashtextextended(@customer, 0) AND customer = @customer`)
	where(!q.ActiveAt.IsZero(), `(period_end IS NULL OR period_start <= @active_at AND period_end > @active_at)`)
	where(!q.EndsFrom.IsZero(), `period_end >= @ends_from`)
	where(!q.EndsBefore.IsZero(), `period_end < @ends_before`)
	args := pgx.NamedArgs{
		"meter": q.Meter, "period": q.Period, "customer": encodeCustomer(q.Customer),
		"active_at": q.ActiveAt, "ends_from": q.EndsFrom, "ends_before": q.EndsBefore, "limit": q.Limit,
	}
	order := orders[q.Order]
	if q.Order == usage.OldestFirst && q.Period != "" {
		order.after = `key > @after_key` // beside an equality, a row comparison does not position the index scan
	}
	if q.After != nil {
		conditions = append(conditions, order.after)
		args["after_period"], args["after_percent"], args["after_key"] = q.After.Period, q.After.Percent, q.After.Key
	}
	return `SELECT ` + columns + ` FROM usage_entries WHERE ` + strings.Join(conditions, ` AND `) + ` ORDER BY ` + order.by + ` LIMIT @limit`, args
}
