package customers

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/control/calendar"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

const (
	// askLimit is the most customers about whom the regions are asked one by one.
	askLimit = 100
	// nobody is an id that no customer can have.
	nobody = "="
)

func calendarOf(c *directory.Customer) quota.Calendar {
	if c == nil {
		return quota.Calendar{}
	}
	return c.Calendar()
}

// reschedule returns a schedule that ends with a calendar. A customer without usage has no
// period to protect. For any other, the change is dated at, and replaces all later ones.
func reschedule(old *quota.Schedule, to quota.Calendar, unused bool, at time.Time) *quota.Schedule {
	if calendar.Last(old) == to {
		return old
	}
	s := &quota.Schedule{}
	if old != nil {
		s.First, s.Changes = old.First, old.Changes
	}
	calendar.Change(s, at, to)
	if unused {
		calendar.StartAtOnce(s, at)
	}
	if s.First == (quota.Calendar{}) && len(s.Changes) == 0 {
		return nil
	}
	return s
}

// customerMeters returns a quota of each meter that follows the customers' calendars, by meter.
func (r *rules) customerMeters() (quotas []*quota.Policy) {
	for _, name := range slices.Sorted(maps.Keys(r.meters)) {
		if p := r.meters[name]; calendar.ByCustomer(p) && p.Period != quota.PeriodLifetime {
			quotas = append(quotas, p)
		}
	}
	return quotas
}

// mayStartAtOnce reports whether a calendar is new to a customer who has no usage, or whose usage already follows it.
func (s *Store) mayStartAtOnce(ctx context.Context, rules *rules, r directory.Record, to quota.Calendar) (bool, error) {
	if calendar.Last(r.Schedule) == to {
		return false, nil
	}
	used, err := s.mayHaveUsage(ctx, rules, []string{r.ID})
	if err != nil || !used[r.ID] {
		return true, err
	}
	resumes, err := s.resuming(ctx, rules, map[string]quota.Calendar{r.ID: to})
	return resumes[r.ID], err
}

// mayHaveUsage returns the customers whose usage is reported, or is not ruled out by every region.
func (s *Store) mayHaveUsage(ctx context.Context, rules *rules, ids []string) (map[string]bool, error) {
	used, quotas := map[string]bool{}, rules.customerMeters()
	// Regions can be asked only about whole keys, and only about a few. Reports reveal the rest.
	askable := len(ids) <= askLimit && !slices.ContainsFunc(quotas, func(p *quota.Policy) bool { return len(p.Key) > 1 })
	if !askable && len(quotas) > 0 {
		if !background.Sleep(ctx, directory.FirstReportDelay) {
			return nil, ctx.Err()
		}
		if answering, err := s.unusedInRegions(ctx, quotas[:1], nobody); err != nil || !answering {
			for _, id := range ids {
				used[id] = true
			}
			return used, err
		}
	}
	if err := s.markReported(ctx, rules, ids, used); err != nil || len(ids) > askLimit {
		return used, err
	}
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return used[id] })
	unused, errs := make([]bool, len(ids)), make([]error, len(ids))
	background.Parallel(ids, func(i int, id string) { unused[i], errs[i] = s.unusedInRegions(ctx, quotas, id) })
	for i, id := range ids {
		if errs[i] != nil {
			return nil, errs[i]
		}
		if !unused[i] {
			used[id] = true
		}
	}
	return used, nil
}

// markReported marks the customers who have stored usage that their calendar could divide anew.
func (s *Store) markReported(ctx context.Context, rules *rules, ids []string, used map[string]bool) error {
	// Any meter counts, since its key may be about to change from tenant, say, to customer.
	hasPeriods := func(meter string) bool {
		p := rules.meters[meter]
		return p == nil || p.Period != quota.PeriodLifetime
	}
	for batch := range slices.Chunk(ids, MaxBatch) {
		byValue := make(map[string]string, len(batch))
		for _, id := range batch {
			if byValue[id] = id; rules.secrets.Has(directory.CustomerAttribute) {
				byValue[keyhash.Digest(id)] = id
			}
		}
		meters, err := s.usage.MetersByFirstValue(ctx, slices.Collect(maps.Keys(byValue)))
		if err != nil {
			return err
		}
		for value, names := range meters {
			if slices.ContainsFunc(names, hasPeriods) {
				used[byValue[value]] = true
			}
		}
	}
	return nil
}

// unusedInRegions asks every region about a customer's current and previous periods under the stored calendars.
func (s *Store) unusedInRegions(ctx context.Context, quotas []*quota.Policy, id string) (bool, error) {
	var accounts []quota.Account
	for _, p := range quotas {
		recent, err := s.policies.RecentAccounts(ctx, p, customerKey(p, id))
		if err != nil {
			return false, err
		}
		accounts = append(accounts, recent...)
	}
	return s.ledger.Unused(ctx, accounts), nil
}

// customerKey returns a key of a quota in which only the customer is given.
func customerKey(p *quota.Policy, id string) []string {
	key := make([]string, len(p.Key))
	key[0] = id
	return key
}

const noCalendarQuota = "no quota with periods has a key that starts with customer, so billing day and time zone have no effect yet"

// calendarWarnings says where a customer's calendar does not apply yet. It follows a change that has succeeded, so it never fails.
func (s *Store) calendarWarnings(ctx context.Context, rules *rules, c *directory.Customer) (warnings []string) {
	quotas := rules.customerMeters()
	if len(quotas) == 0 && c.Calendar() != (quota.Calendar{}) {
		return []string{noCalendarQuota}
	}
	for _, p := range quotas {
		if pending, err := s.policies.PendingCalendar(ctx, p, customerKey(p, c.ID)); err != nil {
			return append(warnings, fmt.Sprintf("cannot tell when the calendar starts: %v", err))
		} else if pending != "" {
			warnings = append(warnings, p.MeterName()+": "+pending)
		}
	}
	return warnings
}

// delayCalendars makes the new calendars of customers with usage wait for the end of their periods.
// It runs last, so that it also sees the usage that began during the import.
func (m *importer) delayCalendars(ctx context.Context, tx Tx) error {
	if len(m.formerSchedules) == 0 {
		return nil
	}
	if len(m.rules.customerMeters()) == 0 {
		m.warned[noCalendarQuota] = len(m.formerSchedules)
	}
	used, err := m.store.mayHaveUsage(ctx, m.rules, slices.Collect(maps.Keys(m.formerSchedules)))
	if err != nil || len(used) == 0 {
		return err
	}
	maps.DeleteFunc(m.calendars, func(id string, _ quota.Calendar) bool { return !used[id] })
	resumes, err := m.store.resuming(ctx, m.rules, m.calendars)
	maps.DeleteFunc(used, func(id string, _ bool) bool { return resumes[id] })
	if err != nil || len(used) == 0 {
		return err
	}
	m.warned["a new billing day or time zone starts when the current period ends, since there may be usage"] = len(used)
	if m.DryRun {
		return nil
	}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(used)), MaxBatch) {
		records, err := tx.Records(ctx, ids)
		if err != nil {
			return err
		}
		writes := make([]Write, len(ids))
		for i, id := range ids {
			r := records[id]
			r.Schedule = reschedule(m.formerSchedules[id], r.Customer.Calendar(), false, m.calendarsAt)
			writes[i] = Write{Record: r, Old: r.Customer}
		}
		if err := tx.Put(ctx, writes); err != nil {
			return err
		}
	}
	return nil
}
