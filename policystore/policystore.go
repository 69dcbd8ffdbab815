// Package policystore keeps the policies, as numbered revisions of the whole set,
// overrides of single keys, calendar schedules, API tokens, the region list and the audit log.
// The rules are written here, once; a Backend only keeps rows.
//
// A policy that is deleted and created again keeps its buckets, so that a rollback after a mistake does not lift every
// login lockout. A temporary override carries the standing one in its row, and readers choose by the clock, so expiry
// needs neither a job nor a coordinator.
//
// The backends are policystore/postgres and policystore/memory. Package coordinator/internal/policies
// adds the rules that need the cluster, and coordinator/internal/feed sends changes to the nodes.
// docs/architecture.md has the path of a policy change.
package policystore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/paging"
	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// Backend keeps rows. Each method is one atomic step, so none needs a transaction
// or a session of its caller. An override is in force for as long as Override.InForce returns one.
type Backend interface {
	// AddRevision returns quota.ErrConflict when the number is taken. Policies are JSON.
	AddRevision(ctx context.Context, r Revision, policies []byte) error
	// Revisions lists those with smaller numbers than before, newest first.
	Revisions(ctx context.Context, before int64, limit int) ([]Revision, error)
	// Policies of a revision that exists.
	Policies(ctx context.Context, revision int64) ([]byte, error)
	// PastQuotas visits every revision, newest first, with a JSON array of at least its quotas.
	PastQuotas(ctx context.Context, visit func(Revision, []byte) error) error
	// LastRevisionWith returns the newest in which a policy's key had this many attributes, or 0.
	LastRevisionWith(ctx context.Context, policy string, keyLength int) (int64, error)
	// Fills holds the generations of filled rate limits.
	Fills() FillRows

	// PutOverride stores an override at the next position. Positions become visible
	// in their order. One without numbers takes the place of one that is in force
	// until then, or returns quota.ErrNotFound.
	PutOverride(ctx context.Context, o quota.Override) error
	// Overrides lists those in force now by policy and key, behind after; of all policies when policy is empty.
	Overrides(ctx context.Context, now time.Time, policy string, after quota.Override, limit int) ([]quota.Override, error)
	// FindOverrides lists at most q.Limit overrides in force, by policy and key.
	FindOverrides(ctx context.Context, now time.Time, q OverrideQuery) ([]quota.Override, error)
	// ChangedOverrides lists all behind a position, expired ones too, and says the last one's position.
	ChangedOverrides(ctx context.Context, after int64) (list []quota.Override, position int64, err error)
	// DropOverrides forgets those that expired before a time.
	DropOverrides(ctx context.Context, expired time.Time) error

	// AddToken returns quota.ErrConflict when the name is taken.
	AddToken(ctx context.Context, t credentials.Token) error
	// Tokens lists all by name.
	Tokens(ctx context.Context) ([]credentials.Token, error)
	// DeleteToken returns quota.ErrNotFound when there is none.
	DeleteToken(ctx context.Context, name string) error

	AuditBackend
	HistoryBackend
	RegionBackend
	ScheduleBackend
}

// Revision is one committed state of the whole set.
type Revision struct {
	// Number counts from 1.
	Number          int64
	Author, Message string
	Time            time.Time
	// Keying is the JSON of a quota.Keying, or empty while that waits.
	Keying string `json:"-"`
}

// Store keeps policies. All its methods may run concurrently, in many processes over one backend.
type Store struct {
	rows Backend

	// usage is nil without ProtectUsage.
	usage   Usage
	adopted adoption
	keys    keyAdoption
	// calendars is nil without UseCalendars.
	calendars func(ctx context.Context, customer string) (*quota.Schedule, error)
	// named is nil without UseNames.
	named func(ctx context.Context, text string) ([]directory.Customer, error)

	mu      sync.Mutex
	changed chan struct{}

	revisions revisionCache
}

// New returns a store over a backend.
func New(rows Backend) *Store {
	return &Store{rows: rows, changed: make(chan struct{}), revisions: newRevisionCache()}
}

// Change is what Apply does to the newest set.
type Change struct {
	// Policies to add or to put in the place of those with the same id. They are
	// valid: quota.Parse or quota.Decode made them.
	Policies []quota.Policy
	// Replace removes all others.
	Replace bool
	// Delete removes policies by id.
	Delete []string
	// Expected revision, when not nil, must be the newest.
	Expected *int64
	// DryRun changes nothing.
	DryRun          bool
	Author, Message string
	// Admit, when set, is called for each policy that is new or changed. An error refuses the whole change.
	Admit func(*quota.Policy) error

	// FillPlanner selects the rate limits that the change fills.
	FillPlanner FillPlanner `json:"-"`
}

// Applied says what a change did, or would do.
type Applied struct {
	// Revision in force now.
	Revision Revision
	// Changes, a line each, and Warnings about policies that may surprise.
	Changes, Warnings []string
}

// Apply makes a new revision, unless nothing changes. Changes that meet are all
// kept, one after the other. When the expected revision is not the newest, the
// error is a quota.ErrConflict that says what changed since.
func (s *Store) Apply(ctx context.Context, c Change) (Applied, error) {
	return s.apply(ctx, c, false)
}

// apply is Apply. A rollback warns only of the policies that it changes, and need not say what is secret.
func (s *Store) apply(ctx context.Context, c Change, rollback bool) (Applied, error) {
	for {
		newest, before, err := s.Get(ctx, 0)
		if err != nil {
			return Applied{}, err
		}
		if c.Expected != nil && *c.Expected != newest.Number {
			return Applied{}, s.conflict(ctx, *c.Expected, newest, before)
		}
		after, err := c.apply(before)
		if err == nil {
			err = quota.ValidateMeters(after)
		}
		if err != nil {
			return Applied{}, err
		}
		next, err := s.nextRevision(ctx, newest, c, before)
		if err != nil {
			return Applied{}, err
		}
		after = next.keyed(after)
		was, is := differing(before, after)
		entries, err := policyEntries(next, was, is)
		if err == nil {
			err = c.admit(entries, after)
		}
		if err != nil {
			return Applied{}, err
		}
		linted := c.Policies
		if rollback {
			linted = is
		} else if err := s.requireSecrets(ctx, before, is); err != nil {
			return Applied{}, err
		}
		done := Applied{Revision: newest, Changes: quota.Diff(was, is), Warnings: quota.Lint(concerned(linted, c.Delete, before, after))}
		stranded, err := s.strandedOverrides(ctx, before, after)
		if err != nil {
			return Applied{}, err
		}
		if err := s.keepSpellings(ctx, newest.Number, next, before, is); err != nil {
			return Applied{}, err
		}
		meters, err := s.planMeters(ctx, before, after, c.DryRun)
		if err != nil {
			return Applied{}, err
		}
		fills, err := c.planFills(newest.Number, before, after)
		if err != nil {
			return Applied{}, err
		}
		done.Changes = append(done.Changes, fills.changes()...)
		done.Warnings = slices.Concat(done.Warnings, stranded, meters.warnings, fills.Warnings)
		// The first revision counts even when it is empty: nodes wait for one.
		if c.DryRun || len(done.Changes) == 0 && newest.Number > 0 {
			return done, nil
		}
		policies, err := json.Marshal(after)
		if err != nil {
			return Applied{}, err
		}
		done.Revision = next
		err = s.audited(ctx, func(rows Backend) ([]AuditEntry, error) {
			if err := putMeterSchedules(ctx, rows, newest.Number, meters.schedules); err != nil {
				return nil, err
			}
			filled, err := addFills(ctx, rows, next, fills.Policies)
			if err != nil {
				return nil, err
			}
			return append(entries, filled...), rows.AddRevision(ctx, next, policies)
		})
		if errors.Is(err, quota.ErrConflict) || errors.Is(err, errStale) {
			continue // somebody was faster: the same change to what is the newest now
		}
		if err == nil {
			s.Wake()
		}
		return done, err
	}
}

func (c Change) apply(before []quota.Policy) ([]quota.Policy, error) {
	after := map[string]quota.Policy{}
	for _, p := range before {
		after[p.ID] = p
	}
	for _, id := range c.Delete {
		if _, ok := after[id]; !ok {
			return nil, fmt.Errorf("%w: there is no policy %q to delete", quota.ErrNotFound, id)
		}
		delete(after, id)
	}
	if c.Replace {
		clear(after)
	}
	for _, p := range c.Policies {
		after[p.ID] = p
	}
	return slices.SortedFunc(maps.Values(after), func(a, b quota.Policy) int { return strings.Compare(a.ID, b.ID) }), nil
}

// differing returns the policies of each set that the other lacks in that form. Both are sorted by id.
func differing(before, after []quota.Policy) (was, is []quota.Policy) {
	for len(before) > 0 && len(after) > 0 {
		order := strings.Compare(before[0].ID, after[0].ID)
		if order == 0 && reflect.DeepEqual(&before[0], &after[0]) {
			before, after = before[1:], after[1:]
			continue
		}
		if order <= 0 {
			was, before = append(was, before[0]), before[1:]
		}
		if order >= 0 {
			is, after = append(is, after[0]), after[1:]
		}
	}
	return append(was, before...), append(is, after...)
}

// concerned returns the policies that are set, and those that share a meter with one that is set or deleted.
func concerned(set []quota.Policy, deleted []string, before, after []quota.Policy) []quota.Policy {
	ids, meters := map[string]bool{}, map[string]bool{}
	for _, p := range set {
		ids[p.ID] = true
	}
	for _, id := range deleted {
		ids[id] = true
	}
	for _, p := range slices.Concat(before, set) {
		if ids[p.ID] && p.Algorithm == quota.Quota {
			meters[p.MeterName()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(after), func(p quota.Policy) bool { return !ids[p.ID] && !meters[p.MeterName()] })
}

func (c Change) admit(changed []AuditEntry, after []quota.Policy) error {
	for _, e := range changed {
		if p := (quota.Set{Policies: after}).Policy(e.Subject); p != nil && c.Admit != nil {
			if err := c.Admit(p); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Store) conflict(ctx context.Context, expected int64, newest Revision, policies []quota.Policy) error {
	var since []quota.Policy
	if expected != 0 {
		var err error
		if _, since, err = s.Get(ctx, expected); err != nil {
			return err
		}
	}
	changes := quota.Diff(since, policies)
	if more := len(changes) - 10; more > 0 {
		changes = append(changes[:10], fmt.Sprintf("and %d more", more))
	}
	return fmt.Errorf("%w: expected revision %d, but the newest is %d, by %s. Changed since:\n%s\nRepeat your change on the newest revision",
		quota.ErrConflict, expected, newest.Number, cmp.Or(newest.Author, "somebody"), strings.Join(changes, "\n"))
}

// Rollback applies the policies of an earlier revision, and warns about those that change.
// Of c it uses only Expected, Author, Message, DryRun and Admit.
func (s *Store) Rollback(ctx context.Context, revision int64, c Change) (Applied, error) {
	if revision <= 0 {
		return Applied{}, fmt.Errorf("%w: revision must be 1 or more; see weir policy history", quota.ErrInvalid)
	}
	_, policies, err := s.Get(ctx, revision)
	if err != nil {
		return Applied{}, err
	}
	if c.Message == "" {
		c.Message = fmt.Sprintf("back to revision %d", revision)
	}
	c.Policies, c.Replace, c.Delete = policies, true, nil
	return s.apply(ctx, c, true)
}

// Newest returns the policies in force. Revision 0 says that none were ever
// applied. The set is shared: do not change it. Asking again costs one tiny query.
func (s *Store) Newest(ctx context.Context) (quota.Set, error) {
	r, policies, err := s.Get(ctx, 0)
	return quota.Set{Revision: r.Number, Policies: policies, Keying: r.keying()}, err
}

// History lists revisions with smaller numbers than before, newest first; 0 starts
// at the newest, and limit 0 means 20.
func (s *Store) History(ctx context.Context, before int64, limit int) ([]Revision, error) {
	if before == 0 {
		before = math.MaxInt64
	}
	if limit <= 0 {
		limit = 20
	}
	return s.rows.Revisions(ctx, before, paging.Clamp(limit))
}

// now is the time as Postgres keeps it.
func now() time.Time { return time.Now().UTC().Truncate(time.Microsecond) }
