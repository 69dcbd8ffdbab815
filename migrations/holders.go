package migrations

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/pressly/goose/v3"
)

// holder is a session with a lock on a table that a migration names.
type holder struct {
	pid        int
	program    string
	table      string // quoted for SQL
	autovacuum bool
}

type holders []holder

// An ordinary role sees neither backend_type nor xact_start of other roles' sessions. Autovacuum has no role.
const holdersQuery = `
	SELECT DISTINCT pid, coalesce(nullif(application_name, ''), usename, 'autovacuum'), c.oid::regclass::text, usesysid IS NULL
	FROM pg_locks JOIN pg_stat_activity USING (pid) JOIN pg_class c ON c.oid = relation
	WHERE granted AND datname = current_database() AND relkind = 'r' AND relnamespace = quote_ident(current_schema)::regnamespace
		AND relname = ANY (regexp_split_to_array(regexp_replace($1, '--.*', '', 'gn'), '\W+'))
		AND (xact_start IS NULL OR xact_start < now() - interval '` + lockTimeout + `')
	ORDER BY 1, 3`

// findHolders returns the sessions that may have caused a migration's lock timeout, as far as the database tells.
func findHolders(ctx context.Context, db *sql.DB, timeout error) holders {
	partial, ok := errors.AsType[*goose.PartialError](timeout)
	if !ok {
		return nil
	}
	found, err := queryHolders(ctx, db, partial.Failed.Source.Path)
	if err != nil {
		slog.DebugContext(ctx, "cannot list the sessions that block the migration", "error", err)
	}
	return found
}

func queryHolders(ctx context.Context, db *sql.DB, migration string) (found holders, err error) {
	text, err := files.ReadFile(migration)
	if err != nil {
		return nil, err
	}
	rows, err := db.QueryContext(ctx, holdersQuery, string(text))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var h holder
		if err := rows.Scan(&h.pid, &h.program, &h.table, &h.autovacuum); err != nil {
			return nil, err
		}
		found = append(found, h)
	}
	return found, rows.Err()
}

func (hs holders) String() string {
	if len(hs) == 0 {
		return "another session"
	}
	names := make([]string, len(hs))
	for i, h := range hs {
		names[i] = fmt.Sprintf("%s (pid %d) on table %s", h.program, h.pid, h.table)
	}
	return strings.Join(names, ", ")
}

// interruptAutovacuum frees the tables that autovacuum holds. One that prevents wraparound does not yield, and is waited for.
func (hs holders) interruptAutovacuum(ctx context.Context, db *sql.DB) {
	for _, h := range hs {
		if !h.autovacuum {
			continue
		}
		if err := outwaitAutovacuum(ctx, db, h.table); err != nil {
			slog.DebugContext(ctx, "autovacuum did not yield to the migration", "table", h.table, "error", err)
		}
	}
}

// outwaitAutovacuum waits for longer than deadlock_timeout, after which PostgreSQL cancels an autovacuum
// that blocks a session. Unlike a migration's lock, this one holds up no reads or writes meanwhile.
func outwaitAutovacuum(ctx context.Context, db *sql.DB, table string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if _, err := tx.ExecContext(ctx, `SELECT set_config('lock_timeout', (setting::int + 2000) || 'ms', true) FROM pg_settings WHERE name = 'deadlock_timeout'`); err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, `LOCK TABLE `+table+` IN SHARE UPDATE EXCLUSIVE MODE`)
	return err
}
