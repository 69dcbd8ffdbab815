package postgres

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"

	"github.com/weirhq/weir/quota"
)

// PutSchedule stores a schedule at the next position.
func (b *Backend) PutSchedule(ctx context.Context, s quota.Schedule) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return b.exec(ctx, `
		WITH next AS (UPDATE override_position SET last = last + 1 RETURNING last)
		INSERT INTO schedules SELECT $1, $2, $3::jsonb, last FROM next
		ON CONFLICT (meter, key) DO UPDATE SET (schedule, position) = (excluded.schedule, excluded.position)`,
		s.Meter, s.Key, string(text))
}

// Schedule returns a schedule, or nil.
func (b *Backend) Schedule(ctx context.Context, meter, key string) (*quota.Schedule, error) {
	list, err := query(ctx, b, pgx.RowTo[quota.Schedule], `SELECT schedule FROM schedules WHERE meter = $1 AND key = $2`, meter, key)
	if len(list) == 0 {
		return nil, err
	}
	return &list[0], err
}

// ChangedSchedules lists what changed after a position.
func (b *Backend) ChangedSchedules(ctx context.Context, after int64) (list []quota.Schedule, position int64, err error) {
	list, err = query(ctx, b, func(row pgx.CollectableRow) (s quota.Schedule, err error) {
		err = row.Scan(&s, &position)
		return s, err
	}, `SELECT schedule, position FROM schedules WHERE position > $1 ORDER BY position`, after)
	return list, position, err
}
