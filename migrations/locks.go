package migrations

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/stdlib"
)

const (
	// lockTimeout bounds a migration's wait for a table, because all later queries on that table wait behind it.
	lockTimeout = "250ms"
	retryPause  = time.Second
	retryLimit  = 30 * time.Minute
)

// retryWhileLocked repeats an attempt that has met the lock timeout, for at most limit.
func retryWhileLocked(ctx context.Context, db *sql.DB, limit time.Duration, attempt func() error) error {
	deadline := time.Now().Add(limit)
	for attempts := 0; ; attempts++ {
		err := attempt()
		if sqlState(err) != "55P03" { // lock_not_available
			return err
		}
		holders := findHolders(ctx, db, err)
		if time.Now().After(deadline) {
			return fmt.Errorf("waited %s for %s; run weir migrate again when it has ended (see pg_stat_activity): %w", limit, holders, err)
		}
		if attempts%60 == 0 {
			slog.InfoContext(ctx, "the migration waits for a table", "used_by", holders.String())
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(retryPause):
		}
		holders.interruptAutovacuum(ctx, db)
	}
}

// timeoutConnector makes connections whose transactions have the lock timeout. A setting of the session would not survive a pooler.
type timeoutConnector struct{ driver.Connector }

func (c timeoutConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return timeoutConn{conn.(*stdlib.Conn)}, nil //nolint:errcheck // the only type of stdlib's connector
}

type timeoutConn struct{ *stdlib.Conn }

func (c timeoutConn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	tx, err := c.Conn.BeginTx(ctx, options)
	if err != nil {
		return nil, err
	}
	if _, err := c.ExecContext(ctx, `SET LOCAL lock_timeout = '`+lockTimeout+`'`, nil); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	return tx, nil
}
