package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

// answerWait is how long an open connection may take to answer a trivial query.
const answerWait = 2 * time.Second

// Probe returns a *policystore.OutageError unless the pool reaches a database that accepts writes.
// It replaces the pool's connections when their server has fallen silent or become read-only,
// since after a failover only new connections reach the new primary.
func Probe(ctx context.Context, pool *pgxpool.Pool) error {
	err := probe(ctx, pool)
	if errors.Is(err, context.DeadlineExceeded) {
		outageLog.Warn(ctx, "PostgreSQL is unavailable", "error", err)
		return errUnreachable
	}
	return Translate(err)
}

func probe(ctx context.Context, pool *pgxpool.Pool) error {
	conn, err := pool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	var readOnly bool
	if err = conn.QueryRow(ctx, `SELECT current_setting('transaction_read_only')::boolean`).Scan(&readOnly); readOnly {
		err = errReadOnly
	}
	if err != nil {
		pool.Reset()
	}
	return err
}
