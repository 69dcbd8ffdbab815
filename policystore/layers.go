package policystore

import (
	"cmp"
	"time"

	"github.com/weirhq/weir/quota"
)

// layers holds the overrides of one key of one policy. Either may be nil.
type layers struct{ standing, temporary *quota.Override }

// layersOf is the inverse of row.
func layersOf(row *quota.Override) layers {
	if row == nil || row.Expires.IsZero() {
		return layers{standing: row}
	}
	own, inherited := calendarOf(row), calendarOf(row.Standing)
	if own.TimeZone == inherited.TimeZone {
		own.TimeZone = ""
	}
	if own.ResetDay == inherited.ResetDay {
		own.ResetDay = 0
	}
	if own.ResetDate == inherited.ResetDate {
		own.ResetDate = ""
	}
	temporary := withCalendar(*row, own)
	temporary.Standing = nil
	return layers{row.Standing, temporary}
}

// row returns both overrides as one value, or nil. The temporary one spells out the
// calendar that it inherits, for older processes, which do not see the standing one.
func (l layers) row() *quota.Override {
	if l.temporary == nil {
		return l.standing
	}
	row := withCalendar(*l.temporary, overlay(calendarOf(l.standing), calendarOf(l.temporary)))
	row.Standing = l.standing
	return row
}

// with replaces the override of o's kind, and keeps the parts of its calendar that o leaves out.
func (l layers) with(p *quota.Policy, o quota.Override) layers {
	replaced := &l.temporary
	if o.Expires.IsZero() {
		replaced = &l.standing
	}
	kept := calendarOf(*replaced)
	if p.Period != quota.PeriodMonth {
		kept.ResetDay = 0
	}
	if p.Period != quota.PeriodYear {
		kept.ResetDate = ""
	}
	if p.Algorithm != quota.Quota || p.Period == quota.PeriodLifetime {
		kept.TimeZone = ""
	}
	*replaced = withCalendar(o, overlay(kept, calendarOf(&o)))
	return layersOf(l.row())
}

func (l layers) without(kind OverrideKind) layers {
	switch kind {
	case StandingOverride:
		return layers{temporary: l.temporary}
	case TemporaryOverride:
		return layers{standing: l.standing}
	default:
		return layers{}
	}
}

func (l layers) namesCalendar() bool { return calendarOf(l.row()) != quota.Calendar{} }

// calendarOf returns the fields of a calendar that an override names. o may be nil.
func calendarOf(o *quota.Override) quota.Calendar {
	if o == nil || o.Numbers == nil {
		return quota.Calendar{}
	}
	return quota.Calendar{TimeZone: o.Numbers.TimeZone, ResetDay: o.Numbers.ResetDay, ResetDate: o.Numbers.ResetDate}
}

func withCalendar(o quota.Override, c quota.Calendar) *quota.Override {
	o.Numbers = new(*o.Numbers)
	o.Numbers.TimeZone, o.Numbers.ResetDay = c.TimeZone, c.ResetDay
	o.Numbers.ResetDate = c.ResetDate
	return &o
}

func overlay(below, above quota.Calendar) quota.Calendar {
	return quota.Calendar{
		TimeZone:  cmp.Or(above.TimeZone, below.TimeZone),
		ResetDay:  cmp.Or(above.ResetDay, below.ResetDay),
		ResetDate: cmp.Or(above.ResetDate, below.ResetDate),
	}
}

// overrideState is a key's overrides as the audit log shows them.
type overrideState struct {
	Numbers  *quota.Numbers `json:"numbers"`
	Expires  time.Time      `json:"expires,omitzero"`
	Standing *quota.Numbers `json:"standing,omitempty"`
}

func (l layers) state() *overrideState {
	row := l.row()
	if row == nil {
		return nil
	}
	state := &overrideState{Numbers: row.Numbers, Expires: row.Expires.UTC().Truncate(time.Microsecond)}
	if row.Standing != nil {
		state.Standing = row.Standing.Numbers
	}
	return state
}
