package queue

import "time"

// Ages finds the oldest of many times without visiting each. It can be up to a second too early. Zero times are left out.
type Ages struct{ bySecond map[int64]second }

type second struct {
	count  int
	oldest time.Time
}

// Add counts a time.
func (a *Ages) Add(t time.Time) {
	if t.IsZero() {
		return
	}
	if a.bySecond == nil {
		a.bySecond = map[int64]second{}
	}
	s := a.bySecond[t.Unix()]
	a.bySecond[t.Unix()] = second{s.count + 1, Earliest(s.oldest, t)}
}

// Remove takes back one Add.
func (a *Ages) Remove(t time.Time) {
	if s := a.bySecond[t.Unix()]; s.count > 1 {
		a.bySecond[t.Unix()] = second{s.count - 1, s.oldest}
	} else {
		delete(a.bySecond, t.Unix())
	}
}

// Oldest is zero if no time counts.
func (a *Ages) Oldest() (t time.Time) {
	for _, s := range a.bySecond {
		t = Earliest(t, s.oldest)
	}
	return t
}

// Count returns how many times count.
func (a *Ages) Count() (n int) {
	for _, s := range a.bySecond {
		n += s.count
	}
	return n
}

// Earliest leaves out zero times, and returns zero if all are.
func Earliest(times ...time.Time) (first time.Time) {
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

// AgeOf is 0 for the zero time.
func AgeOf(t time.Time) time.Duration {
	if t.IsZero() {
		return 0
	}
	return time.Since(t)
}
