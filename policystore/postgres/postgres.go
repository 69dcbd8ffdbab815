// Package postgres keeps the rows of a policystore in PostgreSQL. No call
// needs session state, so transaction poolers such as pgbouncer work.
//
// Package policystore has the rules, and package migrations the tables. Listen tells a coordinator
// of the changes that other processes make.
package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype/zeronull"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/base/pgconfig"
	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/policystore/pgtx"
	"github.com/weirhq/weir/quota"
)

// Open returns a pool that also works through a transaction pooler: it prepares no
// statements. The URL's search_path chooses the schema.
func Open(ctx context.Context, url string) (*pgxpool.Pool, error) {
	config, err := pgconfig.Parse(url)
	if err != nil {
		return nil, fmt.Errorf("%w: postgres: %w", quota.ErrInvalid, err)
	}
	pgconfig.Apply(config.ConnConfig)
	config.ConnConfig.ConnectTimeout = cmp.Or(config.ConnConfig.ConnectTimeout, 5*time.Second)
	config.PingTimeout = cmp.Or(config.PingTimeout, answerWait)
	config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		pgconfig.RegisterTypes(conn.TypeMap())
		conn.TypeMap().RegisterDefaultPgType(&quota.Numbers{}, "jsonb")
		return pgconfig.UseReadCommitted(ctx, conn)
	}
	return pgxpool.NewWithConfig(ctx, config)
}

// Backend is a policystore.Backend.
type Backend struct {
	pool *pgxpool.Pool
	db   statements // the pool, or the transaction of an audited change
}

type statements interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

var _ policystore.Backend = (*Backend)(nil)

// New returns a backend over a pool that Open made and the caller closes.
func New(pool *pgxpool.Pool) *Backend { return newBackend(pool, pool) }

func newBackend(pool *pgxpool.Pool, db statements) *Backend {
	return &Backend{pool: pool, db: db}
}

// AddRevision adds the next revision.
func (b *Backend) AddRevision(ctx context.Context, r policystore.Revision, policies []byte) error {
	return b.exec(ctx, `INSERT INTO revisions VALUES ($1, $2, $3, $4, $5, $6)`, r.Number, r.Author, r.Message, r.Time, string(policies), r.Keying)
}

// revisionRows also works before the column keying exists, since weir serve reads policies while a migration waits.
// An inner name hides an outer one.
const revisionRows = `(SELECT ''::text AS keying) absent, LATERAL (SELECT number, author, message, time, keying, policies FROM revisions) r`

// Revisions lists revisions, newest first.
func (b *Backend) Revisions(ctx context.Context, before int64, limit int) ([]policystore.Revision, error) {
	return query(ctx, b, pgx.RowToStructByPos[policystore.Revision],
		`SELECT number, author, message, time, r.keying FROM `+revisionRows+` WHERE number < $1 ORDER BY number DESC LIMIT $2`, before, limit)
}

// Policies returns the JSON of a revision.
func (b *Backend) Policies(ctx context.Context, revision int64) (policies []byte, err error) {
	err = b.db.QueryRow(ctx, `SELECT policies FROM revisions WHERE number = $1`, revision).Scan(&policies)
	return policies, pgtx.Translate(err)
}

// LastRevisionWith returns the newest in which a policy's key had this many attributes, or 0. It is for Weir's own use.
func (b *Backend) LastRevisionWith(ctx context.Context, policy string, keyLength int) (revision int64, err error) {
	err = b.db.QueryRow(ctx, `SELECT coalesce((SELECT number FROM revisions
		WHERE jsonb_path_exists(policies, '$[*] ? (@.id == $id && @.key.size() == $length)', jsonb_build_object('id', $1::text, 'length', $2::int))
		ORDER BY number DESC LIMIT 1), 0)`, policy, keyLength).Scan(&revision)
	return revision, pgtx.Translate(err)
}

// PastQuotas visits every revision with the JSON of its calendar quotas, newest first. It is for Weir's own use.
func (b *Backend) PastQuotas(ctx context.Context, visit func(policystore.Revision, []byte) error) error {
	rows, _ := b.db.Query(ctx, `SELECT number, author, message, time, r.keying, jsonb_path_query_array(policies, '$[*] ? (@.algorithm == "quota")')
		FROM `+revisionRows+` ORDER BY number DESC`)
	defer rows.Close()
	for rows.Next() {
		var r policystore.Revision
		var quotas []byte
		if err := rows.Scan(&r.Number, &r.Author, &r.Message, &r.Time, &r.Keying, &quotas); err != nil {
			return pgtx.Translate(err)
		}
		if err := visit(r, quotas); err != nil {
			return err
		}
	}
	return pgtx.Translate(rows.Err())
}

// PutOverride stores an override at the next position.
func (b *Backend) PutOverride(ctx context.Context, o quota.Override) error {
	var standing zeronull.Text
	if o.Standing != nil {
		text, err := json.Marshal(o.Standing)
		if err != nil {
			return err
		}
		standing = zeronull.Text(text)
	}
	// The lock on the one row of override_position is held until the commit.
	return b.exec(ctx, `
		WITH next AS (UPDATE override_position SET last = last + 1 RETURNING last)
		INSERT INTO overrides
		SELECT $1, $2, $3::jsonb, $4, $5, $6, last, $7::jsonb, last FROM next
		WHERE $3::jsonb IS NOT NULL OR EXISTS (
			SELECT FROM overrides WHERE policy = $1 AND key = $2 AND numbers IS NOT NULL AND (expires IS NULL OR expires > $4 OR `+hasStanding+`))
		ON CONFLICT (policy, key) DO UPDATE SET (numbers, expires, author, message, position, standing, standing_position)
			= (excluded.numbers, excluded.expires, excluded.author, excluded.message, excluded.position, excluded.standing, excluded.position)`,
		o.Policy, notNull(o.Key), o.Numbers, zeronull.Timestamptz(o.Expires), o.Author, o.Message, standing)
}

// notNull makes an empty array of nil, which would be NULL.
func notNull(key []string) []string { return append([]string{}, key...) }

const (
	// hasStanding is false for a row that a release without standing overrides has replaced since.
	hasStanding     = `(standing IS NOT NULL AND standing_position = position)`
	overrideColumns = `SELECT policy, key, numbers, expires, author, message, position, CASE WHEN ` + hasStanding + ` THEN standing END FROM overrides `
)

// Overrides lists those in force by policy and key.
func (b *Backend) Overrides(ctx context.Context, now time.Time, policy string, after quota.Override, limit int) ([]quota.Override, error) {
	return b.FindOverrides(ctx, now, policystore.OverrideQuery{Policy: policy, After: after, Limit: limit})
}

// FindOverrides lists those in force that match, by policy and key.
func (b *Backend) FindOverrides(ctx context.Context, now time.Time, q policystore.OverrideQuery) ([]quota.Override, error) {
	// The keys that start with q.Key are a range of the primary key's index.
	end := notNull(q.Key)
	if len(end) > 0 {
		end[len(end)-1] += "\x01"
	}
	// Within one policy, only a condition on key alone lets the index skip the earlier pages.
	start := notNull(q.Key)
	if q.Policy != "" && q.After.Policy == q.Policy && slices.Compare(q.After.Key, start) > 0 {
		start = q.After.Key
	}
	sealedStart := keyhash.Seal(q.Search, "")
	if keyhash.IsSealed(q.Search) {
		sealedStart = q.Search
	}

	// Both sides of a search take the database's collation, since the key's own lowers only ASCII.
	list, err := query(ctx, b, scanOverride(new(int64)), overrideColumns+`
		WHERE numbers IS NOT NULL AND (expires IS NULL OR expires > $1 OR `+hasStanding+`) AND ($2 = '' OR policy = $2) AND (policy, key) > ($3, $4)
			AND ($5::text[] = '{}' OR key >= $5) AND ($6::text[] = '{}' OR key < $6)
			AND ($7 = '' OR EXISTS (SELECT FROM unnest(key) value WHERE starts_with(value, $9)
				OR strpos(lower(value COLLATE "default"), lower($7)) > 0 AND (value !~ '^sha256:[0-9a-f]{16}(/[0-9a-f]{16}){1,2}$' OR split_part(value, '/', 1) = $7)
				OR starts_with(value, 'sha256:') AND split_part(value, '/', 1) = ANY($10::text[])
				OR (starts_with($7, 'sha256:') OR $10 <> '{}') AND 'sha256:' || left(encode(sha256(convert_to(value, 'UTF8')), 'hex'), 16) = ANY($10 || $7::text)))
		ORDER BY policy, key LIMIT $8`, now, q.Policy, q.After.Policy, notNull(q.After.Key), start, end, q.Search, q.Limit, sealedStart, notNull(q.OrDigests))
	for i := range list {
		list[i] = *cmp.Or(list[i].InForce(now), &list[i])
	}
	return list, err
}

// ChangedOverrides lists what changed after a position.
func (b *Backend) ChangedOverrides(ctx context.Context, after int64) (list []quota.Override, position int64, err error) {
	list, err = query(ctx, b, scanOverride(&position), overrideColumns+`WHERE position > $1 ORDER BY position`, after)
	return list, position, err
}

func scanOverride(position *int64) pgx.RowToFunc[quota.Override] {
	return func(row pgx.CollectableRow) (o quota.Override, err error) {
		err = row.Scan(&o.Policy, &o.Key, &o.Numbers, (*zeronull.Timestamptz)(&o.Expires), &o.Author, &o.Message, position, &o.Standing)
		return o, err
	}
}

// DropOverrides forgets those that expired long ago.
func (b *Backend) DropOverrides(ctx context.Context, expired time.Time) error {
	_, err := b.db.Exec(ctx, `DELETE FROM overrides WHERE expires < $1 AND NOT `+hasStanding, expired)
	return pgtx.Translate(err)
}

// AddToken adds a token with a new name.
func (b *Backend) AddToken(ctx context.Context, t credentials.Token) error {
	return b.exec(ctx, `INSERT INTO tokens VALUES ($1, $2, $3, $4, $5)`, t.Name, t.Role, t.Hash, t.Created, zeronull.Timestamptz(t.Expires))
}

// Tokens lists all by name. It fails during a restore, when a valid token could be missing.
func (b *Backend) Tokens(ctx context.Context) ([]credentials.Token, error) {
	if tokens, err := b.tokensIfComplete(ctx); err != nil || len(tokens) > 0 {
		return tokens, err
	}
	if err := pgtx.Require(b.db.QueryRow(ctx, `SELECT `+tokensComplete)); err != nil {
		return nil, err
	}
	return b.tokensIfComplete(ctx) // a restore may have just ended
}

func (b *Backend) tokensIfComplete(ctx context.Context) ([]credentials.Token, error) {
	return query(ctx, b, func(row pgx.CollectableRow) (t credentials.Token, err error) {
		err = row.Scan(&t.Name, &t.Role, &t.Hash, &t.Created, (*zeronull.Timestamptz)(&t.Expires))
		return t, err
	}, `SELECT name, role, hash, created, expires FROM tokens WHERE `+tokensComplete+` ORDER BY name`)
}

// DeleteToken removes a token.
func (b *Backend) DeleteToken(ctx context.Context, name string) error {
	return b.exec(ctx, `DELETE FROM tokens WHERE name = $1`, name)
}

// exec runs a statement that changes one row, or returns quota.ErrNotFound.
func (b *Backend) exec(ctx context.Context, sql string, args ...any) error {
	tag, err := b.db.Exec(ctx, sql, args...)
	if err == nil && tag.RowsAffected() == 0 {
		return quota.ErrNotFound
	}
	return pgtx.Translate(err)
}

func query[T any](ctx context.Context, b *Backend, scan pgx.RowToFunc[T], sql string, args ...any) ([]T, error) {
	rows, err := b.db.Query(ctx, sql, args...)
	if err != nil {
		return nil, pgtx.Translate(err)
	}
	list, err := pgx.CollectRows(rows, scan)
	return list, pgtx.Translate(err)
}
