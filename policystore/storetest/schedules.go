package storetest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

func standingOverrides(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	apply(t, s, policystore.Change{Policies: []quota.Policy{policy("a", 1)}})
	removal := quota.Override{Policy: "a", Key: []string{"1", "2"}}
	standing, temporary := removal, removal
	standing.Numbers, standing.Author = numbers(2), "ann"
	temporary.Numbers, temporary.Expires = numbers(3), time.Now().Add(time.Hour).Truncate(time.Second)
	both := temporary
	both.Standing = &standing
	expect := func(want ...quota.Override) {
		t.Helper()
		list, err := s.ListOverrides(t.Context(), "a", quota.Override{}, 0)
		equal(t, err, nil)
		equal(t, append([]quota.Override(nil), list...), want)
		list, _, err = s.ChangedOverrides(t.Context(), 0)
		equal(t, err, nil)
		equal(t, list, want)
	}
	equal(t, s.SetOverride(t.Context(), standing), nil)
	equal(t, s.SetOverride(t.Context(), temporary), nil)
	for kind, left := range map[policystore.OverrideKind][]quota.Override{
		policystore.StandingOverride: {temporary}, policystore.TemporaryOverride: {standing}, policystore.BothOverrides: nil,
	} {
		expect(both)
		_, err := s.ChangeOverride(t.Context(), removal, kind)
		equal(t, err, nil)
		expect(left...)
		_, err = s.ChangeOverride(t.Context(), removal, kind)
		fails(t, err, quota.ErrNotFound)
		setAtOnce(t, s, standing, temporary)
	}

	both.Expires = time.Now().Add(-48 * time.Hour)
	equal(t, rows.PutOverride(t.Context(), both), nil)
	equal(t, rows.DropOverrides(t.Context(), time.Now()), nil)
	expect(standing)
	equal(t, s.SetOverride(t.Context(), removal), nil)
	expect()
}

func setAtOnce(t *testing.T, s *policystore.Store, list ...quota.Override) {
	var writers sync.WaitGroup
	for _, o := range list {
		writers.Go(func() {
			if err := s.SetOverride(t.Context(), o); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
}

// allInUse reports usage for every meter and customer.
type allInUse struct{}

func (allInUse) LastPolicy(context.Context, string, []string) (string, bool, error) {
	return "a", true, nil
}

func (allInUse) Unused(context.Context, []quota.Account) bool { return false }

func (allInUse) MeterUsage(context.Context, string) (policystore.MeterUsage, error) {
	return policystore.MeterUsage{Reported: true}, nil
}

func schedules(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	s.ProtectUsage(allInUse{})
	a := quota.Policy{ID: "a", Meter: "m", Algorithm: quota.Quota, Period: quota.PeriodMonth, OnStoreFailure: quota.Open, Numbers: quota.Numbers{Unlimited: true}}
	b := a
	b.ID = "b"
	apply(t, s, policystore.Change{Policies: []quota.Policy{a, b}})
	began := time.Now()
	setAtOnce(t, s,
		quota.Override{Policy: "a", Numbers: &quota.Numbers{ResetDay: 10}},
		quota.Override{Policy: "b", Numbers: &quota.Numbers{TimeZone: "Asia/Tokyo"}})
	_, position, err := s.ChangedSchedules(t.Context(), 0)
	equal(t, err, nil)
	a.ResetDay, b.ResetDay = 5, 5
	apply(t, s, policystore.Change{Policies: []quota.Policy{a, b}})
	changed, _, err := s.ChangedSchedules(t.Context(), position)
	equal(t, err, nil)
	index, err := s.Index(t.Context())
	equal(t, err, nil)
	l, _ := index.Limit("a", nil)
	equal(t, len(changed), 1)
	equal(t, l.PeriodAt(began).Start.Day(), 1)
	equal(t, l.PeriodAt(began.AddDate(1, 0, 0)).Start.Format("2 15:04"), "9 15:00")
}

func (allInUse) CloseSubject(context.Context, string, []string) error { return nil }

func (allInUse) RecentUse(context.Context, []quota.Account) ([]quota.Account, error) { return nil, nil }
