package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/weirhq/weir/policystore"
)

// Regions lists all by name.
func (b *Backend) Regions(ctx context.Context) ([]policystore.Region, error) {
	return query(ctx, b, pgx.RowToStructByPos[policystore.Region], `SELECT name, state, changed, roll_calls FROM regions ORDER BY name`)
}

// PutRegion adds a region or replaces it.
func (b *Backend) PutRegion(ctx context.Context, r policystore.Region) error {
	return b.exec(ctx, `INSERT INTO regions VALUES ($1, $2, $3, $4)
		ON CONFLICT (name) DO UPDATE SET (state, changed, roll_calls) = (excluded.state, excluded.changed, excluded.roll_calls)`,
		r.Name, string(r.State), r.Changed, r.RollCalls)
}
