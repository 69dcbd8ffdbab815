package quota

import (
	"fmt"
	"regexp"
	"sort"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // named zones must work on hosts and in images without a zone database

	"github.com/weirhq/weir/internal/base/anniversary"
)

// The values of Policy.Period.
const (
	PeriodHour     = "hour"
	PeriodDay      = "day"
	PeriodWeek     = "week" // starts on Monday
	PeriodMonth    = "month"
	PeriodYear     = "year"
	PeriodLifetime = "lifetime"
)

// Period is one span of time over which a quota counts.
type Period struct {
	// Label names the period in keys and reports by its local start: day:2026-12-25, week:2026-W52,
	// month:2026-12, year:2026, lifetime. An hour is named in UTC, since a local hour can
	// occur twice: hour:2026-12-25T09:30Z. Labels of one kind sort by time.
	Label string
	// Start is inclusive and End exclusive, both in UTC. A lifetime has neither.
	Start, End time.Time
	// Zone is the IANA name of the time zone whose days the period follows, or empty for UTC.
	Zone string
}

// Lifetime reports whether the period never ends.
func (p Period) Lifetime() bool { return p.Label == PeriodLifetime }

const bridgeSuffix = "-bridge"

// Bridge reports whether the period leads from one calendar to the next. It is the
// rest of a period of the new calendar, and is named after it: month:2026-12-bridge.
func (p Period) Bridge() bool { return strings.HasSuffix(p.Label, bridgeSuffix) }

// Both caches are bounded by the number of valid zones, billing days and reset dates.
var (
	zones sync.Map // name to *time.Location

	latestPeriodsMu sync.RWMutex
	latestPeriods   = map[Calendar]*Period{} // that were asked for last
)

// PeriodAt returns the period of a quota that contains t, by the customer's time zone and billing day.
func (l *Limit) PeriodAt(t time.Time) Period {
	if l.timeline != nil {
		return l.timeline.periodAt(t)
	}
	return Calendar{Period: l.Policy.Period}.With(l.Numbers.calendar()).periodAt(t)
}

// periodAt needs a calendar that With returned.
func (c Calendar) periodAt(t time.Time) Period {
	if c.Period == PeriodLifetime {
		return Period{Label: PeriodLifetime}
	}

	latestPeriodsMu.RLock()
	latest := latestPeriods[c]
	latestPeriodsMu.RUnlock()
	if latest != nil && !t.Before(latest.Start) && t.Before(latest.End) {
		return *latest
	}

	p := c.findPeriod(t)
	p.Zone = c.TimeZone

	latestPeriodsMu.Lock()
	defer latestPeriodsMu.Unlock()
	latestPeriods[c] = &p
	return p
}

// zoneName excludes files that only some hosts have, such as localtime and posix/CET.
var zoneName = regexp.MustCompile(`^[A-Z][\w+-]*(/[A-Z][\w+-]*)*$`)

// loadZone returns an IANA time zone. It returns UTC for no name, and UTC and false for an unknown one.
func loadZone(name string) (*time.Location, bool) {
	cached, _ := zones.Load(name)
	if zone, ok := cached.(*time.Location); ok {
		return zone, true
	}
	if name == "Local" || !zoneName.MatchString(name) {
		return time.UTC, name == ""
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return time.UTC, false
	}
	zones.Store(name, zone)
	return zone, true
}

func (c Calendar) findPeriod(t time.Time) Period {
	zone, _ := loadZone(c.TimeZone) // an Index skips policies and overrides with unknown zones
	t = t.In(zone)
	if c.Period == PeriodHour {
		return hourAt(t)
	}
	for n := -1; ; n++ { // before the billing day, t lies in the previous month's period
		next, _ := c.firstDay(t, n+1)
		if end := startOfDay(next, zone); t.Before(end) {
			first, name := c.firstDay(t, n)
			return Period{Label: c.Period + ":" + name, Start: startOfDay(first, zone), End: end}
		}
	}
}

// firstDay returns the date and name of the period that starts n days, weeks, months or years after t's.
func (c Calendar) firstDay(t time.Time, n int) (first time.Time, name string) {
	year, month, day := t.Date()
	switch c.Period {
	case PeriodDay:
		first = date(year, month, day+n)
		return first, first.Format(time.DateOnly)
	case PeriodWeek:
		sinceMonday := (int(t.Weekday()) + 6) % 7
		first = date(year, month, day-sinceMonday+7*n)
		isoYear, week := first.ISOWeek()
		return first, fmt.Sprintf("%d-W%02d", isoYear, week)
	case PeriodMonth:
		first = dateWithin(year, month+time.Month(n), c.ResetDay)
		return first, first.Format("2006-01")
	default:
		month, day = anniversary.MonthAndDay(c.ResetDate)
		first = dateWithin(year+n, month, day)
		return first, first.Format("2006")
	}
}

// dateWithin returns a day of a month, or the last day of a shorter one.
func dateWithin(year int, month time.Month, day int) time.Time {
	return date(year, month, min(day, date(year, month+1, 0).Day()))
}

// date represents a calendar day by its midnight in UTC.
func date(year int, month time.Month, day int) time.Time {
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
}

// startOfDay returns the first instant of a date in a zone. It searches, because time.Date
// gives no guarantee where midnight is skipped or repeated, as in Santiago and Havana.
func startOfDay(day time.Time, zone *time.Location) time.Time {
	return firstSecond(day.Add(-24*time.Hour), 48*time.Hour, func(t time.Time) bool {
		return !date(t.In(zone).Date()).Before(day)
	})
}

// hourAt returns the local clock hour of t, cut short where the zone's offset changes within it.
func hourAt(t time.Time) Period {
	_, offset := t.Zone()
	sameOffset := func(u time.Time) bool {
		_, other := u.Zone()
		return other == offset
	}
	t = t.Truncate(time.Second)
	elapsed := time.Duration(t.Minute())*time.Minute + time.Duration(t.Second())*time.Second
	start := firstSecond(t.Add(-elapsed), elapsed, sameOffset)
	end := firstSecond(t, time.Hour-elapsed, func(u time.Time) bool { return !sameOffset(u) })
	return Period{Label: PeriodHour + ":" + start.Format("2006-01-02T15:04Z"), Start: start, End: end}
}

// firstSecond returns the first second of a span from which reached holds, or else the span's end.
func firstSecond(from time.Time, span time.Duration, reached func(time.Time) bool) time.Time {
	at := func(seconds int) time.Time { return from.Add(time.Duration(seconds) * time.Second) }
	return at(sort.Search(int(span/time.Second), func(s int) bool { return reached(at(s)) })).UTC()
}
