package quota

import (
	"slices"
	"time"
)

// timeline holds the calendars that one customer of a meter passes through, oldest first.
type timeline struct{ eras []era }

// era is the time in which one calendar is in force. It lasts until the next one starts.
type era struct {
	calendar Calendar
	start    time.Time
	// bridge leads from start to the calendar's first whole period. It is nil when that begins at start.
	bridge *Period
}

// newTimeline replays the changes of a meter, of a customer in the directory, and of a key's overrides. Each wins over
// those before it. A change never alters the period that contains it or an earlier one, so a longer history keeps the past.
func newTimeline(meter, directory, key *Schedule) timeline {
	line := timeline{[]era{{calendar: meter.First.With(directory.First).With(key.First)}}}
	changes := slices.Concat(meter.Changes, directory.Changes, key.Changes)
	slices.SortFunc(changes, func(a, b CalendarChange) int { return a.At.Compare(b.At) })
	for _, c := range changes {
		line.change(c.At, meter.Wanted(c.At).With(directory.Wanted(c.At)).With(key.Wanted(c.At)))
	}
	return line
}

// eraAt returns the position of the era that contains t.
func (l *timeline) eraAt(t time.Time) int {
	i := len(l.eras) - 1
	for i > 0 && t.Before(l.eras[i].start) {
		i--
	}
	return i
}

func (l *timeline) periodAt(t time.Time) Period {
	e := &l.eras[l.eraAt(t)]
	if e.bridge != nil && t.Before(e.bridge.End) {
		return *e.bridge
	}
	return e.calendar.periodAt(t)
}

// change replaces any change that has not started at the given time.
func (l *timeline) change(at time.Time, to Calendar) {
	i := l.eraAt(at)
	if l.eras = l.eras[:i+1]; l.eras[i].calendar == to {
		return
	}
	current := l.periodAt(at)
	start := current.End
	switch {
	case current.Lifetime():
		start = at.UTC().Truncate(time.Second).Add(time.Second) // Redis keeps bounds in seconds
	case current.Bridge(): // or repeated changes would give the whole limit every few days
		start = l.periodAt(current.End).End
	}
	l.eras = append(l.eras, era{to, start, bridgeTo(to, start, l.lastLabel(to.Period, start))})
}

// lastLabel returns the label of the last period of a kind before end, if there was one.
func (l *timeline) lastLabel(kind string, end time.Time) string {
	for _, e := range slices.Backward(l.eras) {
		if e.calendar.Period == kind {
			return l.periodAt(end.Add(-time.Second)).Label
		}
		end = e.start
	}
	return ""
}

// bridgeTo returns the period from start to the first whole period of c whose label follows used.
func bridgeTo(c Calendar, start time.Time, used string) *Period {
	p := c.periodAt(start)
	if p.Lifetime() || p.Start.Equal(start) && p.Label > used {
		return nil
	}
	// A move across the date line repeats a date, whose period then joins the bridge.
	for next := c.periodAt(p.End); next.Label <= used; next = c.periodAt(p.End) {
		p = next
	}
	p.Label, p.Start = p.Label+bridgeSuffix, start
	return &p
}

// NextCalendar returns the first period of the next calendar that starts after t, if one is scheduled.
func (l *Limit) NextCalendar(t time.Time) (start time.Time, first Period, ok bool) {
	if l.timeline == nil {
		return start, first, false
	}
	later := l.timeline.eras[l.timeline.eraAt(t)+1:]
	if len(later) == 0 {
		return start, first, false
	}
	return later[0].start, l.timeline.periodAt(later[0].start), true
}
