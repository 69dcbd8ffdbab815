package policystore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/control/paging"
	"github.com/weirhq/weir/internal/model/optional"
	"github.com/weirhq/weir/quota"
)

// completeBackend is a Backend with all of its further interfaces. Stand-ins replace those that it lacks.
type completeBackend struct {
	Backend
	AuditBackend
	RegionBackend
	OverrideFinder
	scheduleRows
	history
	optional.QuotaHistory[Revision]
	// keepsSchedules and keepsRegions are false for a stand-in. Some rules differ then.
	keepsSchedules, keepsRegions bool
}

func complete(b Backend) *completeBackend {
	c := &completeBackend{
		Backend: b, AuditBackend: noAuditLog{b}, RegionBackend: noRegions{}, OverrideFinder: overrideScanner{b},
		scheduleRows: noSchedules{}, history: unbrokenHistory{}, QuotaHistory: revisionScanner{b},
	}
	if log, ok := b.(AuditBackend); ok {
		c.AuditBackend = log
	}
	if regions, ok := b.(RegionBackend); ok {
		c.RegionBackend, c.keepsRegions = regions, true
	}
	if finder, ok := b.(OverrideFinder); ok {
		c.OverrideFinder = finder
	}
	if schedules, ok := b.(ScheduleBackend); ok {
		c.scheduleRows, c.keepsSchedules = schedules, true
	}
	if restorable, ok := b.(HistoryBackend); ok {
		c.history = restorableHistory{restorable}
	}
	if quotas, ok := b.(optional.QuotaHistory[Revision]); ok {
		c.QuotaHistory = quotas
	}
	return c
}

// noAuditLog makes changes and records nothing.
type noAuditLog struct{ rows Backend }

func (n noAuditLog) Audited(_ context.Context, change func(Backend) ([]AuditEntry, error)) error {
	_, err := change(n.rows)
	return err
}

func (noAuditLog) AuditEntries(context.Context, AuditQuery) ([]AuditEntry, error) {
	return nil, fmt.Errorf("%w: this backend has no audit log", errors.ErrUnsupported)
}

var errNoRegionList = fmt.Errorf("%w: this backend has no region list", errors.ErrUnsupported)

// noRegions is a region list that stays empty.
type noRegions struct{}

func (noRegions) Regions(context.Context) ([]Region, error) { return nil, nil }
func (noRegions) PutRegion(context.Context, Region) error   { return errNoRegionList }

// overrideScanner finds overrides by reading through all of them.
type overrideScanner struct{ rows Backend }

func (s overrideScanner) FindOverrides(ctx context.Context, now time.Time, q OverrideQuery) (found []quota.Override, err error) {
	for len(found) < q.Limit {
		list, err := s.rows.Overrides(ctx, now, q.Policy, q.After, paging.Max)
		if err != nil || len(list) == 0 {
			return found, err
		}
		q.After = list[len(list)-1]
		found = append(found, slices.DeleteFunc(list, func(o quota.Override) bool { return !q.Matches(&o) })...)
	}
	return found[:q.Limit], nil
}

// scheduleRows is what a ScheduleBackend adds to an AuditBackend.
type scheduleRows interface {
	PutSchedule(ctx context.Context, s quota.Schedule) error
	Schedule(ctx context.Context, meter, key string) (*quota.Schedule, error)
	ChangedSchedules(ctx context.Context, after int64) (list []quota.Schedule, position int64, err error)
}

type noSchedules struct{}

func (noSchedules) PutSchedule(context.Context, quota.Schedule) error {
	return fmt.Errorf("%w: the backend keeps no schedules within an audited change", errors.ErrUnsupported)
}

func (noSchedules) Schedule(context.Context, string, string) (*quota.Schedule, error) {
	return nil, nil
}

func (noSchedules) ChangedSchedules(context.Context, int64) ([]quota.Schedule, int64, error) {
	return nil, 0, nil
}

// unbrokenHistory is that of a backend which never goes back in time.
type unbrokenHistory struct{}

func (unbrokenHistory) advance(context.Context, *Cursor, lossRecorder) (bool, error) {
	return true, nil
}

func (unbrokenHistory) lastDatabaseEntry(context.Context) (*AuditEntry, error) {
	return nil, nil //nolint:nilnil // there is none
}
