package postgres

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"

	"github.com/weirhq/weir/policystore"
)

var _ policystore.AuditBackend = (*Backend)(nil)

// Audited runs a change and appends its entries in one transaction.
func (b *Backend) Audited(ctx context.Context, change func(policystore.Backend) ([]policystore.AuditEntry, error)) error {
	tx, err := b.pool.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.ReadCommitted})
	if err != nil {
		return Translate(err)
	}
	defer func() { _ = tx.Rollback(ctx) }() // does nothing after the commit
	if err := lockAudit(ctx, tx); err != nil {
		return err
	}
	if err := RequireComplete(ctx, tx); err != nil {
		return err
	}
	entries, err := change(&Backend{pool: b.pool, db: tx})
	if err != nil {
		return err
	}
	if err := appendAudit(ctx, tx, entries); err != nil {
		return err
	}
	return Translate(tx.Commit(ctx))
}

// lockAudit makes entries commit in the order of their numbers. The timeout releases the lock of a coordinator that hangs.
func lockAudit(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `SELECT set_config('idle_in_transaction_session_timeout', '10s', true),
		pg_advisory_xact_lock(hashtextextended('weir audit ' || current_schema(), 0))`)
	return Translate(err)
}

// AppendAudit adds entries to the audit log within the caller's transaction. Each needs its ID and Time.
// Other audited changes wait from then on, so make it the last step.
func AppendAudit(ctx context.Context, tx pgx.Tx, entries []policystore.AuditEntry) error {
	if err := lockAudit(ctx, tx); err != nil {
		return err
	}
	return appendAudit(ctx, tx, entries)
}

func appendAudit(ctx context.Context, tx pgx.Tx, entries []policystore.AuditEntry) error {
	if len(entries) == 0 {
		return nil
	}
	text, err := json.Marshal(entries)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `INSERT INTO audit (id, time, actor, kind, action, subject, key, before, after, message)
		SELECT id, time, actor, kind, action, subject, coalesce(key, '{}'), before, after, coalesce(message, '')
		FROM jsonb_populate_recordset(NULL::audit, $1::jsonb) ON CONFLICT (id) DO NOTHING`, string(text))
	return Translate(err)
}

// AuditEntries lists entries, newest first.
func (b *Backend) AuditEntries(ctx context.Context, q policystore.AuditQuery) ([]policystore.AuditEntry, error) {
	return query(ctx, b, func(row pgx.CollectableRow) (e policystore.AuditEntry, err error) {
		err = row.Scan(&e.Number, &e.ID, &e.Time, &e.Actor, &e.Kind, &e.Action, &e.Subject, &e.Key, (*[]byte)(&e.Before), (*[]byte)(&e.After), &e.Message)
		return e, err
	}, `SELECT number, id, time, actor, kind, action, subject, nullif(key, '{}'), before, after, message FROM audit
		WHERE ($1::bigint = 0 OR number < $1) AND time >= $2 AND ($3::text[] = '{}' OR kind = ANY($3))
			AND ($4 = '' OR actor = $4) AND ($5 = '' OR subject = $5) AND ($6::text[] = '{}' OR key = $6)
		ORDER BY number DESC LIMIT $7`, q.Before, q.Since, notNull(q.Kinds), q.Actor, q.Subject, notNull(q.Key), q.Limit)
}
