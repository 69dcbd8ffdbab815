package policystore

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"github.com/weirhq/weir/quota"
)

// Position identifies a database's history by its newest audit entry. Entry IDs are random,
// so a database that lacks the entry has gone back in time. The zero Position precedes all changes.
type Position struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
}

// Head is where a database stands.
type Head struct {
	Position
	// Generation changes whenever the rows may have been replaced, as by a restore or a failover.
	Generation string
}

// HistoryBackend is the part of a Backend that tells whether it was restored from a backup, or replaced by a replica.
type HistoryBackend interface {
	// Head returns an *OutageError while the rows may be incomplete or stale.
	Head(ctx context.Context) (Head, error)
	// Lost reports whether the history lacks a position for another reason than
	// pruning. If so, kept is the time of the last earlier change, or zero.
	Lost(ctx context.Context, p Position) (lost bool, kept time.Time, err error)
}

// OutageError is a quota.ErrUnavailable that says why the database cannot be used. It reveals no address.
type OutageError struct{ Cause, Remedy string }

func (o *OutageError) Error() string {
	return fmt.Sprintf("%v: %s; %s", quota.ErrUnavailable, o.Cause, o.Remedy)
}

func (*OutageError) Unwrap() error { return quota.ErrUnavailable }

// Cursor tells a reader of changes when it has to start again. It is not safe for concurrent use.
type Cursor struct {
	// Head is that of the last Advance. Set its Position to continue from an earlier process.
	Head
}

// Advance moves a cursor to the database's head, and reports whether the history is continuous:
// whether everything read since the last Advance came from one complete database, and is still in it.
// Otherwise the reader must start again from position 0. The first Advance of a cursor may report
// either. When changes were lost, Advance records that for Store.Restore.
func (s *Store) Advance(ctx context.Context, c *Cursor) (continuous bool, err error) {
	head, err := s.rows.Head(ctx)
	if err != nil {
		return false, err
	}
	continuous = head.Generation == c.Generation
	if c.ID != "" && c.ID != head.ID {
		lost, kept, err := s.rows.Lost(ctx, c.Position)
		if err == nil && lost {
			continuous = false
			err = s.recordRestore(ctx, c.Position, kept)
		}
		if err != nil {
			return false, err
		}
	}
	c.Head = head
	return continuous, nil
}

// Restore says that the database has lost changes, in a restore from a backup or a failover.
type Restore struct {
	// Detected is when a coordinator noticed.
	Detected time.Time `json:"-"`
	// Kept is the time of the last change that survived; zero when none did.
	Kept time.Time `json:"lastKeptChange,omitzero"`
}

// Actions of audit entries of kind AuditDatabase.
const (
	actionRestore     = "restore"
	actionAcknowledge = "acknowledge"
)

// recordRestore logs a loss once, however many nodes and coordinators notice it.
func (s *Store) recordRestore(ctx context.Context, lost Position, kept time.Time) error {
	recorded := false
	err := s.audited(ctx, func(rows Backend) ([]AuditEntry, error) {
		last, err := lastDatabaseEntry(ctx, rows)
		if err != nil || last != nil && last.Time.After(lost.Time) {
			return nil, err
		}
		e := AuditEntry{Kind: AuditDatabase, Action: actionRestore, Message: "the database has lost changes"}
		e.After, err = json.Marshal(Restore{Kept: kept.UTC()})
		recorded = true
		return []AuditEntry{e}, err
	})
	if err == nil && recorded {
		slog.Warn("the database has lost changes in a restore or failover; run weir restore status", "last_kept_change", kept)
	}
	return err
}

// Restore returns the latest loss of changes, or nil when there was none since AcknowledgeRestore.
func (s *Store) Restore(ctx context.Context) (*Restore, error) {
	last, err := lastDatabaseEntry(ctx, s.rows)
	if last == nil || last.Action != actionRestore {
		return nil, err
	}
	r := &Restore{Detected: last.Time}
	return r, json.Unmarshal(last.After, r)
}

// AcknowledgeRestore records that somebody has reviewed the latest loss, or returns quota.ErrNotFound.
func (s *Store) AcknowledgeRestore(ctx context.Context, actor, message string) error {
	return s.audited(ctx, func(rows Backend) ([]AuditEntry, error) {
		last, err := lastDatabaseEntry(ctx, rows)
		if err == nil && (last == nil || last.Action != actionRestore) {
			err = fmt.Errorf("%w: there is no restore to acknowledge", quota.ErrNotFound)
		}
		return []AuditEntry{{Actor: actor, Kind: AuditDatabase, Action: actionAcknowledge, Message: message}}, err
	})
}

// lastDatabaseEntry returns the newest entry of kind AuditDatabase, or nil.
func lastDatabaseEntry(ctx context.Context, rows Backend) (*AuditEntry, error) {
	entries, err := rows.AuditEntries(ctx, AuditQuery{Kinds: []string{AuditDatabase}, Limit: 1})
	if len(entries) == 0 {
		return nil, err
	}
	return &entries[0], err
}
