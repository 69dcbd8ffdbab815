package quota

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/anniversary"
)

// newYear is the default of ResetDate.
const newYear = "01-01"

// Calendar divides time into the periods of a quota. A customer's calendar has
// no Period, and takes the fields that it leaves out from its meter's.
type Calendar struct {
	Period   string `json:"period,omitempty"`
	TimeZone string `json:"timeZone,omitempty"`
	ResetDay int    `json:"resetDay,omitempty"`
	// ResetDate is that of Numbers.
	ResetDate string `json:"resetDate,omitempty"`
}

// Calendar returns the calendar of a quota's customers who have none of their own.
func (p *Policy) Calendar() Calendar {
	return Calendar{Period: p.Period}.With(p.calendar())
}

// calendar returns the fields of a calendar that the numbers name.
func (n *Numbers) calendar() Calendar {
	return Calendar{TimeZone: n.TimeZone, ResetDay: n.ResetDay, ResetDate: n.ResetDate}
}

// With returns a meter's calendar for a customer who has their own time zone, billing day
// or reset date. Defaults are spelled in one way, so results can be compared.
func (c Calendar) With(own Calendar) Calendar {
	merged := Calendar{Period: c.Period}
	if zone := cmp.Or(own.TimeZone, c.TimeZone); zone != "UTC" && c.Period != PeriodLifetime {
		merged.TimeZone = zone
	}
	if c.Period == PeriodMonth {
		merged.ResetDay = max(1, cmp.Or(own.ResetDay, c.ResetDay))
	}
	if date := anniversary.Short(cmp.Or(own.ResetDate, c.ResetDate)); date != newYear && c.Period == PeriodYear {
		merged.ResetDate = date
	}
	return merged
}

// Schedule is the history of the calendar of a meter, or of one of its customers.
// Every process derives the same periods from it.
type Schedule struct {
	Meter string `json:"meter"`
	// Key is the customer's Limit.Key. The meter's own schedule has none.
	Key string `json:"key,omitempty"`
	// Unit is what the meter counts. It is kept here because it must outlive the meter's policies.
	Unit string `json:"unit,omitempty"`
	// First applies until the first change starts.
	First Calendar `json:"first"`
	// Changes are sorted by time.
	Changes []CalendarChange `json:"changes,omitempty"`
	// ByCustomer says that the meter's key started with customer at first, so that it followed the calendars
	// of the customer directory. That is reversed at each time in Rekeyed, which counts like a CalendarChange.
	ByCustomer bool        `json:"byCustomer,omitempty"`
	Rekeyed    []time.Time `json:"rekeyed,omitempty"`
	// ByMeter replaces a schedule of the customer directory on the meters where a change started at
	// once, while it had to wait on others. It is for Weir's own use.
	ByMeter []Schedule `json:"byMeter,omitempty"`
}

// OnMeter returns a schedule of the customer directory as it applies to a meter, or nil for nil.
// It is for Weir's own use.
func (s *Schedule) OnMeter(meter string) *Schedule {
	if s == nil {
		return nil
	}

	for i := range s.ByMeter {
		if s.ByMeter[i].Meter == meter {
			return &s.ByMeter[i]
		}
	}
	return s
}

// CalendarChange starts a calendar at the end of the period that contains At.
// If that period is a bridge, it starts one period later.
type CalendarChange struct {
	At time.Time `json:"at"`
	To Calendar  `json:"to"`
}

// Wanted returns the calendar of the last change up to t, which may not have started yet.
func (s *Schedule) Wanted(t time.Time) Calendar {
	wanted := s.First
	for _, c := range s.Changes {
		if !c.At.After(t) {
			wanted = c.To
		}
	}
	return wanted
}

// whileByCustomer returns a customer's schedule as it applies to a meter that was rekeyed, or nil for nil.
func (s *Schedule) whileByCustomer(customer *Schedule) *Schedule {
	if customer == nil {
		return nil
	}
	followed, byCustomer := &Schedule{}, s.ByCustomer
	if byCustomer {
		followed.First = customer.First
	}
	for rekeyed, changes := s.Rekeyed, customer.Changes; len(rekeyed)+len(changes) > 0; {
		var next CalendarChange
		if len(changes) == 0 || len(rekeyed) > 0 && rekeyed[0].Before(changes[0].At) {
			next.At, rekeyed, byCustomer = rekeyed[0], rekeyed[1:], !byCustomer
		} else {
			next.At, changes = changes[0].At, changes[1:]
		}
		if byCustomer {
			next.To = customer.Wanted(next.At)
		}
		followed.Changes = append(followed.Changes, next)
	}
	return followed
}

type scheduleID struct{ meter, key string }

// indexedSchedule derives its timeline at the first check that needs it.
type indexedSchedule struct {
	Schedule
	derived atomic.Pointer[derivedTimeline]
}

type derivedTimeline struct {
	timeline
	meter *indexedSchedule // that it was derived with
}

// Reschedule puts schedules into force. Call it before Override with the overrides that caused them.
func (x *Index) Reschedule(changed []Schedule) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range changed {
		x.schedules[scheduleID{s.Meter, s.Key}] = &indexedSchedule{Schedule: s}
	}
}

// Schedules returns the schedules in force.
func (x *Index) Schedules() (list []Schedule) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, s := range x.schedules {
		list = append(list, s.Schedule)
	}
	return list
}

// UseCalendars makes each quota whose key starts with the attribute customer follow that customer's
// schedule, except where an override names a calendar. of returns nil for a customer without one.
// Call it before the index is in use.
func (x *Index) UseCalendars(of func(customer string) *Schedule) { x.calendars = of }

// timelineOf returns nil when no schedule concerns a quota, so that its numbers alone decide.
// own is the calendar of its override, which counts until the key has a schedule.
func (x *Index) timelineOf(l *Limit, values []string, own Calendar) *timeline {
	name := l.Policy.MeterName()
	x.mu.RLock()
	meter, key := x.schedules[scheduleID{meter: name}], x.schedules[scheduleID{name, l.Key}]
	x.mu.RUnlock()
	var directory *Schedule
	if x.calendars != nil && len(values) > 0 {
		if meter != nil && len(meter.Rekeyed) > 0 {
			directory = meter.whileByCustomer(x.calendars(values[0]).OnMeter(name))
		} else if l.Policy.Key[0] == "customer" {
			directory = x.calendars(values[0]).OnMeter(name)
		}
	}
	holder := cmp.Or(key, meter)
	if holder == nil && directory == nil {
		return nil
	}
	// A timeline is kept only if it follows from the holder and the meter alone.
	keep := directory == nil && (key != nil || own == Calendar{})
	if keep {
		if d := holder.derived.Load(); d != nil && d.meter == meter {
			return &d.timeline
		}
	}
	ofMeter, ofKey := Schedule{First: l.Policy.Calendar()}, Schedule{First: own}
	if meter != nil {
		ofMeter = meter.Schedule
	}
	if key != nil {
		ofKey = key.Schedule
	}
	d := &derivedTimeline{newTimeline(&ofMeter, cmp.Or(directory, &Schedule{}), &ofKey), meter}
	if keep {
		holder.derived.Store(d)
	}
	return &d.timeline
}
