package memstore

import (
	"context"

	"github.com/weirhq/weir/internal/model/ending"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// CorrectRecord applies a correction to a usage record, unless it is a repeat.
func (m *Store) CorrectRecord(_ context.Context, c quota.Correction) (quota.Corrected, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	result, err := m.correctLocked(&c)
	if err == nil && c.Wanted.Marks {
		result.After = new(m.openLocked(c.Account, c.Region).snapshot().Record)
	}
	return result, err
}

func (m *Store) correctLocked(c *quota.Correction) (quota.Corrected, error) {
	now := m.elapsedLocked()
	for _, key := range c.Markers {
		var marked []member
		m.limits.edit(key, now, func(r *record) { marked = r.liveMembers(ending.Memory(key), now) })
		if len(marked) > 0 {
			return quota.RepeatOf(marked[0].name), nil
		}
	}
	if c.Units == 0 {
		return quota.Corrected{}, nil
	}

	u := m.openLocked(c.Account, c.Region)
	change, result := report.Effect(c, &u.record)
	if used := u.record.Used(); change.Returned > used {
		if c.Wanted.Uncut {
			return quota.Corrected{}, report.ErrExceedsUsage
		}
		change.Returned = used
		result.Applied = -used
	}

	if !u.record.Terms.Known() {
		u.account = c.Account
		if c.Units > 0 && c.Terms.Known() && len(u.record.Writers) == 0 {
			u.setTerms(c.Account, c.Terms)
			u.record = u.record.Merge(quota.Record{Included: new(c.Terms.Included())})
		}
	}
	u.add(change)
	if result.Applied == 0 && result.Overflow != 0 && !u.record.Empty() {
		u.unmark() // for a scan to find
	}
	m.saveLocked(u)
	if len(c.Markers) > 0 {
		marker := quota.Entry{Capacity: 1, Window: ending.Memory(c.Markers[0]), Member: result.Member()}
		m.limits.edit(c.Markers[0], now, func(r *record) { r.take(marker, &quota.Result{}, now) })
	}
	return result, nil
}
