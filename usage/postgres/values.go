package postgres

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/weirhq/weir/policystore/postgres"
	"github.com/weirhq/weir/usage"
)

// firstValue is the indexed start of the column customer: its JSON up to the end of the first value.
const firstValue = `split_part(customer, '","', 1)`

// MetersByFirstValue returns, for each of the values that starts the key of some entries, their meters.
func (s *Store) MetersByFirstValue(ctx context.Context, values []string) (map[string][]string, error) {
	var starts, owners []string
	for _, value := range values {
		for _, key := range [][]string{{value}, {value, ""}} {
			start, _, _ := strings.Cut(encodeCustomer(key), `","`)
			starts, owners = append(starts, start), append(owners, value)
		}
	}
	meters := map[string][]string{}
	var batch pgx.Batch
	requireRestored(&batch)
	// An import asks hundreds of times, so no call may read the whole table.
	batch.Queue(`SELECT set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true), set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`)
	batch.Queue(`SELECT DISTINCT wanted.value, meter FROM unnest($1::text[], $2::text[]) wanted (start, value)
		JOIN usage_entries ON hashtextextended(`+firstValue+`, 0) = hashtextextended(start, 0) AND `+firstValue+` = start`, starts, owners,
	).Query(func(rows pgx.Rows) error {
		var value, meter string
		_, err := pgx.ForEachRow(rows, []any{&value, &meter}, func() error {
			meters[value] = append(meters[value], meter)
			return nil
		})
		return err
	})
	return meters, postgres.Translate(s.pool.SendBatch(ctx, &batch).Close())
}

// FindByValue returns the entries that have one of the values anywhere in their key. It reads the whole table.
func (s *Store) FindByValue(ctx context.Context, values []string) (entries []usage.Entry, err error) {
	quoted := make([]string, len(values))
	for i, value := range values {
		array := encodeCustomer([]string{value})
		quoted[i] = array[1 : len(array)-1]
	}
	var batch pgx.Batch
	requireRestored(&batch)
	batch.Queue(`SELECT `+columns+` FROM usage_entries WHERE EXISTS (SELECT FROM unnest($1::text[]) value WHERE strpos(customer, value) > 0)`, quoted).
		Query(func(rows pgx.Rows) (err error) {
			entries, err = pgx.CollectRows(rows, scanEntry)
			return err
		})
	err = s.pool.SendBatch(ctx, &batch).Close()
	return slices.DeleteFunc(entries, func(e usage.Entry) bool {
		return !slices.ContainsFunc(e.Account.Customer, func(value string) bool { return slices.Contains(values, value) })
	}), postgres.Translate(err)
}

// Delete removes entries with their grants and events.
func (s *Store) Delete(ctx context.Context, keys []string) error {
	_, err := s.pool.Exec(ctx, `WITH events AS (DELETE FROM usage_events WHERE key = ANY($1)) DELETE FROM usage_entries WHERE key = ANY($1)`, keys)
	return postgres.Translate(err)
}
