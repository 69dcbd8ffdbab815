package policystore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/quota"
)

// How long the removal of an override is remembered for readers that follow.
const remember = 24 * time.Hour

// lastYear bounds expiries: JSON times end with 9999, in every time zone.
const lastYear = 9998

// SetOverride gives one key of a policy numbers of its own, or removes them when Numbers is nil.
func (s *Store) SetOverride(ctx context.Context, o quota.Override) error {
	if o.Numbers == nil {
		o.Expires = now()
	} else if err := s.checkOverride(ctx, &o); err != nil {
		return err
	}
	set, err := s.Newest(ctx)
	if err != nil {
		return err
	}
	shown := auditKey(set.Policy(o.Policy), o.Key)
	// Whoever changes overrides clears away the old ones, so that nobody else has to.
	if err := s.rows.DropOverrides(ctx, now().Add(-remember)); err != nil {
		return err
	}
	if err := s.audited(ctx, func(rows Backend) ([]AuditEntry, error) { return putOverride(ctx, rows, o, shown) }); err != nil {
		return fmt.Errorf("override of %s [%s]: %w", o.Policy, strings.Join(o.Key, ", "), err)
	}
	s.Wake()
	return nil
}

// overrideState is an override as the audit log shows it.
type overrideState struct {
	Numbers *quota.Numbers `json:"numbers"`
	Expires time.Time      `json:"expires,omitzero"`
}

func putOverride(ctx context.Context, rows Backend, o quota.Override, shownKey []string) ([]AuditEntry, error) {
	if _, audited := rows.(AuditBackend); !audited {
		return nil, rows.PutOverride(ctx, o)
	}
	found, err := findOverrides(ctx, rows, OverrideQuery{Policy: o.Policy, Key: o.Key, Limit: 1})
	if err != nil {
		return nil, err
	}
	var before, after *overrideState
	if len(found) > 0 && slices.Equal(found[0].Key, o.Key) {
		before = &overrideState{found[0].Numbers, found[0].Expires.UTC()}
	}
	if o.Numbers != nil {
		after = &overrideState{o.Numbers, o.Expires.UTC().Truncate(time.Microsecond)}
	}
	e, err := describe(AuditEntry{Actor: o.Author, Kind: AuditOverride, Subject: o.Policy, Key: shownKey, Message: o.Message}, before, after)
	if err != nil {
		return nil, err
	}
	return []AuditEntry{e}, rows.PutOverride(ctx, o)
}

func (s *Store) checkOverride(ctx context.Context, o *quota.Override) error {
	set, err := s.Newest(ctx)
	if err != nil {
		return err
	}
	p := set.Policy(o.Policy)
	if p == nil {
		return fmt.Errorf("%w: there is no policy %q", quota.ErrNotFound, o.Policy)
	}
	if len(o.Key) != len(p.Key) {
		return fmt.Errorf("%w: key: %s counts by [%s], so give %d values, not %d",
			quota.ErrInvalid, p.ID, strings.Join(p.Key, ", "), len(p.Key), len(o.Key))
	}
	if len(strings.Join(o.Key, "")) > 1000 {
		return fmt.Errorf("%w: key: is longer than 1000 bytes", quota.ErrInvalid)
	}
	if !o.Expires.IsZero() && !o.Expires.After(now()) {
		return fmt.Errorf("%w: expires: is in the past; omit it for an override that never expires", quota.ErrInvalid)
	}
	if o.Expires.Year() > lastYear {
		return fmt.Errorf("%w: expires: is too far in the future; omit it for an override that never expires", quota.ErrInvalid)
	}
	_, err = p.With(*o.Numbers)
	return err
}

// ListOverrides lists the overrides in force by policy and key, behind after; of all
// policies when policy is empty. Limit 0 means 100.
func (s *Store) ListOverrides(ctx context.Context, policy string, after quota.Override, limit int) ([]quota.Override, error) {
	return s.rows.Overrides(ctx, now(), policy, after, page(limit, 100))
}

// ChangedOverrides lists the overrides that changed after a position, and says
// the position to go on from. After 0 it lists all that are in force. One that was
// removed, or has expired, comes with Numbers nil. That an override expires is not
// a change: whoever uses it looks at Expires. Removals are remembered for a day: a
// reader that slept longer starts again at 0.
func (s *Store) ChangedOverrides(ctx context.Context, after int64) (list []quota.Override, position int64, err error) {
	rows, position, err := s.rows.ChangedOverrides(ctx, after)
	for _, o := range rows {
		if !o.Expires.IsZero() && !o.Expires.After(now()) {
			if after == 0 {
				continue
			}
			o.Numbers = nil
		}
		list = append(list, o)
	}
	return list, max(position, after), err
}
