package history

import (
	"slices"
	"time"
)

// The rule for a stop. docs/traffic.md states it for users.
const (
	silentMinutes = 5
	silence       = silentMinutes * time.Minute

	// Steady traffic has checks in steadyMinutes of steadyWindow, and steadyRate in each on average.
	steadyWindow  = 30
	steadyMinutes = 20
	steadyRate    = 6
	// busyHour is half the steady rate, so that traffic near that rate finds its precedents.
	busyHour = 60 * steadyRate / 2

	// habit is how many pauses in a day make the next one ordinary.
	habit = 3
	// hiddenPause is the longest pause that may leave no hour idle.
	hiddenPause = 2 * time.Hour
	week        = 7
)

// timeline is the consecutive minutes or hours of a stream.
type timeline []Point

func (p Point) hasChecks() bool { return p.Checks() > 0 }
func (p Point) isIdle() bool    { return p.Checks() == 0 && p.Coverage == Complete }

func (t timeline) count(holds func(Point) bool) (n int) {
	for _, p := range t {
		if holds(p) {
			n++
		}
	}
	return n
}

func (t timeline) first(n int) timeline { return t[:min(n, len(t))] }
func (t timeline) last(n int) timeline  { return t[max(0, len(t)-n):] }

// rate returns the mean of the steps that have checks.
func (t timeline) rate() int64 {
	return Sum([]Series{{Points: t}}).Checks() / int64(max(1, t.count(Point.hasChecks)))
}

// confirmsSilence reports whether enough minutes are complete. A restart may spoil one.
func (t timeline) confirmsSilence() bool {
	return t.count(func(p Point) bool { return p.Coverage == Complete }) >= silentMinutes-1
}

// findStop judges the silence at the end of a stream's minutes. It returns nil for an ordinary one.
func findStop(s Stream, minutes, hours timeline) *Stop {
	end := len(minutes)
	for end > 0 && !minutes[end-1].hasChecks() {
		end--
	}
	traffic := minutes[:end]

	// Traffic that ended within a long hole may have ended at its usual time.
	if !traffic.endsSteadily() || !minutes[end:].first(3*silentMinutes).confirmsSilence() {
		return nil
	}

	since := minutes[end].Start
	days := hours.precedents(since)
	if len(days) == 0 && !traffic.breaksOff() {
		return nil
	}
	if days.explainSilence() {
		return nil
	}

	patience := 2 * traffic.usualPause(since)
	if days.wasQuiet(1) { // so its minutes cannot show a daily pause, such as Monday's lunch
		patience = max(patience, hiddenPause)
	}
	return &Stop{Stream: s, Since: since, PerMinute: traffic.last(steadyWindow).rate(), due: since.Add(patience)}
}

// endsSteadily allows one interruption. More show traffic that comes in bursts.
func (t timeline) endsSteadily() bool {
	window := t.last(steadyWindow)
	interruptions := 0
	for i := 1; i < len(window); i++ {
		if window[i].isIdle() && !window[i-1].isIdle() {
			interruptions++
		}
	}
	return interruptions <= 1 && window.count(Point.hasChecks) >= steadyMinutes && window.rate() >= steadyRate
}

// breaksOff stands in for precedents on a stream's first day: it was rarely idle, and did not fade.
func (t timeline) breaksOff() bool {
	rarelyIdle := 3*t.count(Point.isIdle) <= t.count(Point.hasChecks)
	return rarelyIdle && 2*t.last(silentMinutes).rate() >= t.last(2*steadyWindow).rate()
}

// usualPause returns for how long steady traffic pauses by habit, or did at this time yesterday.
func (t timeline) usualPause(at time.Time) (usual time.Duration) {
	var pauses []time.Duration
	for i := range t {
		if i == 0 || !t[i].isIdle() || !t[i-1].hasChecks() || !t[:i].endsSteadily() {
			continue
		}

		pause := time.Duration(slices.IndexFunc(t[i:], Point.hasChecks)) * time.Minute
		pauses = append(pauses, pause)
		if at.Add(-day).Sub(t[i].Start).Abs() <= time.Hour+silence { // allows for summer time
			usual = max(usual, pause)
		}
	}

	if len(pauses) >= habit {
		slices.Sort(pauses)
		usual = max(usual, pauses[len(pauses)-habit])
	}
	return usual
}

// precedents says, by days ago, whether a stream went quiet at about the same time of day.
// Days without reports, and those before its first check, are absent.
type precedents map[int]bool

// precedents looks two hours ahead, because a batch or a working day can end early.
func (t timeline) precedents(at time.Time) precedents {
	t = t[max(0, slices.IndexFunc(t, Point.hasChecks)):]
	days := precedents{}

	for ago := 1; ago <= week; ago++ {
		hour := at.AddDate(0, 0, -ago).Truncate(time.Hour)
		i := slices.IndexFunc(t, func(p Point) bool { return p.Start.Equal(hour) })
		if i >= 0 && t[i].Coverage != Missing {
			days[ago] = slices.ContainsFunc(t[i:].first(3), func(p Point) bool { return p.Checks() < busyHour })
		}
	}
	return days
}

func (p precedents) wasQuiet(daysAgo int) bool { return p[daysAgo] }

// explainSilence reports whether the same weekday was quiet, or more days than a weekend has.
func (p precedents) explainSilence() bool {
	const weekend = 2
	quiet := 0
	for ago := range p {
		if p.wasQuiet(ago) {
			quiet++
		}
	}
	return p.wasQuiet(week) || quiet*week > len(p)*weekend
}
