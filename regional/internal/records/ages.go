package records

import "time"

// ages finds the oldest of many times without visiting each. It can be up to a second too early. Zero times are left out.
type ages struct{ bySecond map[int64]second }

type second struct {
	count  int
	oldest time.Time
}

func (a *ages) add(t time.Time) {
	if t.IsZero() {
		return
	}
	if a.bySecond == nil {
		a.bySecond = map[int64]second{}
	}
	s := a.bySecond[t.Unix()]
	a.bySecond[t.Unix()] = second{s.count + 1, earliest(s.oldest, t)}
}

func (a *ages) remove(t time.Time) {
	if s := a.bySecond[t.Unix()]; s.count > 1 {
		a.bySecond[t.Unix()] = second{s.count - 1, s.oldest}
	} else {
		delete(a.bySecond, t.Unix())
	}
}

func (a *ages) oldest() (t time.Time) {
	for _, s := range a.bySecond {
		t = earliest(t, s.oldest)
	}
	return t
}

// earliest leaves out zero times, and returns zero if all are.
func earliest(times ...time.Time) (first time.Time) {
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

// ageOf is 0 for the zero time.
func ageOf(t time.Time) time.Duration {
	if t.IsZero() {
		return 0
	}
	return time.Since(t)
}
