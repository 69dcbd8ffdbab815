// Package headers speaks for a limit over HTTP: the RateLimit fields of
// draft-ietf-httpapi-ratelimit-headers-11, Retry-After, the answer 429, and who
// the client behind trusted proxies is.
package headers

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/quota"
)

// Policy is what one limit tells the client after a check.
type Policy struct {
	Name string
	// Quota units may be used per Window; without a window, so many at once.
	Quota  int64
	Window time.Duration
	// Unit is empty for requests.
	Unit      string
	Remaining int64
	// Reset is how long Remaining should last. When Denied, it is the wait until
	// the request fits; 0 says that it never will.
	Reset  time.Duration
	Denied bool
	// Lifetime marks credits that never reset. No reset time is written for them.
	Lifetime bool
}

// OfQuota describes a calendar quota. period is the length of the current period and
// untilReset the time to its end; both are 0 for lifetime credits. For a denial that
// the next period would repeat (the cost exceeds the limit), untilReset is 0.
func OfQuota(name string, limit, remaining int64, period, untilReset time.Duration, denied bool) Policy {
	return Policy{
		Name: name, Quota: limit, Window: period, Remaining: max(remaining, 0),
		Reset: untilReset, Denied: denied, Lifetime: period == 0,
	}
}

// Of describes a limit. When denied, wait is the time until the request fits, 0
// when it never will.
func Of(l *quota.Limit, remaining int64, denied bool, wait time.Duration) Policy {
	p := Policy{Name: l.Policy.ID, Unit: l.Policy.Unit, Remaining: max(remaining, 0), Denied: denied, Reset: wait}
	switch {
	case l.Policy.Algorithm == quota.Concurrency:
		p.Quota, p.Unit = int64(l.Capacity), "concurrent-requests"
	case l.Refill == 0:
		p.Quota, p.Window = int64(l.Capacity), l.Window
	default:
		p.Quota, p.Window = rate(l)
	}
	if denied {
		return p
	}
	// Who spreads Remaining over Reset keeps to the rate. With nothing left, the
	// next unit of a bucket is there by then; that of a log may take its whole window.
	units := max(p.Remaining, 1)
	if p.Remaining == 0 && l.Refill == 0 {
		units = p.Quota
	}
	p.Reset = duration(float64(units) * float64(p.Window) / float64(max(p.Quota, 1)))
	if p.Remaining == 0 {
		p.Reset = max(p.Reset, l.LockFor)
	}
	return p
}

var windows = [...]time.Duration{time.Second, time.Minute, time.Hour, 24 * time.Hour}

// rate says how many units refill in the unit of time that the policy is written
// in, or in the next longer one that makes the number whole. What never is
// whole is rounded down, so that it is not looser than the truth.
func rate(l *quota.Limit) (int64, time.Duration) {
	first := 0
	switch n := l.Numbers; {
	case n.RefillPerMinute > 0:
		first = 1
	case n.RefillPerHour > 0:
		first = 2
	case n.RefillPerDay > 0:
		first = 3
	}
	for _, w := range windows[first:] {
		units := l.Refill * w.Seconds()
		if whole := math.Round(units); whole >= 1 && math.Abs(units-whole) < 1e-6 {
			return int64(whole), w
		}
	}
	if day := l.Refill * 86400; day >= 1 {
		return int64(day), 24 * time.Hour
	}
	return 1, duration(float64(time.Second) / l.Refill)
}

func duration(ns float64) time.Duration { return time.Duration(min(ns, 1<<62)) }

// For returns the headers of a response. It sorts the policies: naive
// clients read only the first, so that is the most restrictive. legacy adds
// RateLimit-Limit, -Remaining and -Reset. Shadow policies do not belong here.
func For(policies []Policy, legacy bool) []*weirv1.Header {
	if len(policies) == 0 {
		return nil
	}
	slices.SortStableFunc(policies, tighter)
	policies = distinct(policies)
	limits, states := fields(policies)
	usual := &struct { // one allocation
		limits, states weirv1.Header
		list           [2]*weirv1.Header
	}{limits: weirv1.Header{Name: "RateLimit-Policy", Value: limits}, states: weirv1.Header{Name: "RateLimit", Value: states}}
	h := append(usual.list[:0], &usual.limits, &usual.states)
	first := &policies[0]
	if legacy {
		limits := appendInt(nil, first.Quota)
		for i := range policies {
			if p := &policies[i]; len(policies) > 1 {
				limits = appendWindow(appendInt(append(limits, ", "...), p.Quota), p.Window)
			}
		}
		h = append(h, &weirv1.Header{Name: "RateLimit-Limit", Value: string(limits)},
			&weirv1.Header{Name: "RateLimit-Remaining", Value: string(appendInt(nil, first.Remaining))})
		if !first.Lifetime {
			h = append(h, &weirv1.Header{Name: "RateLimit-Reset", Value: string(appendInt(nil, first.reset()))})
		}
	}
	if first.Denied && first.Reset > 0 {
		h = append(h, &weirv1.Header{Name: "Retry-After", Value: string(appendInt(nil, first.reset()))})
	}
	return h
}

// distinct keeps the first item of each name. A policy appears more than once when a
// request is counted under several API keys.
func distinct(policies []Policy) []Policy {
	for i := len(policies) - 1; i > 0; i-- {
		name := policies[i].Name
		if slices.ContainsFunc(policies[:i], func(p Policy) bool { return p.Name == name }) {
			policies = slices.Concat(policies[:i], policies[i+1:])
		}
	}
	return policies
}

// tighter puts denials first, of those the ones that no wait helps, then the
// longest wait; then what has the least left.
func tighter(a, b Policy) int {
	switch {
	case a.Denied && b.Denied && (a.Reset == 0) != (b.Reset == 0):
		return cmp.Compare(a.Reset, b.Reset)
	case a.Denied && b.Denied:
		return cmp.Compare(b.Reset, a.Reset)
	case a.Denied:
		return -1
	case b.Denied:
		return 1
	}
	return cmp.Compare(a.Remaining, b.Remaining)
}

// Compare sorts decisions as For sorts policies, the most restrictive first.
func Compare(a, b *weirv1.Decision) int {
	policy := func(d *weirv1.Decision) Policy {
		return Policy{Denied: !d.GetAllowed(), Reset: time.Duration(d.GetRetryAfterMs()), Remaining: d.GetRemaining()}
	}
	return tighter(policy(a), policy(b))
}

// fields writes RateLimit-Policy and RateLimit by hand: a library for structured
// fields takes ten times as long, and this happens on every check.
func fields(policies []Policy) (policy, state string) {
	var space [2][256]byte
	limits, states := space[0][:0], space[1][:0]
	for i := range policies {
		p := &policies[i]
		if i > 0 {
			limits, states = append(limits, ", "...), append(states, ", "...)
		}
		limits, states = appendString(limits, p.Name), appendString(states, p.Name)
		limits = appendInt(append(limits, ";q="...), p.Quota)
		if p.Unit != "" {
			limits = appendString(append(limits, ";qu="...), p.Unit)
		}
		limits = appendWindow(limits, p.Window)
		states = appendInt(append(states, ";r="...), p.Remaining)
		if !p.Lifetime && (!p.Denied || p.Reset > 0) {
			states = appendInt(append(states, ";t="...), p.reset())
		}
	}
	both := string(append(limits, states...))
	return both[:len(limits)], both[len(limits):]
}

// reset in whole seconds; a denied client never comes back at once.
func (p *Policy) reset() int64 {
	if p.Denied {
		return max(seconds(p.Reset), 1)
	}
	return max(seconds(p.Reset), 0)
}

// seconds rounds up, so that an obedient client is never early.
func seconds(d time.Duration) int64 {
	s := int64(d / time.Second)
	if d%time.Second > 0 {
		s++
	}
	return s
}

func appendWindow(b []byte, w time.Duration) []byte {
	if w <= 0 {
		return b
	}
	return appendInt(append(b, ";w="...), seconds(w))
}

// appendInt clamps v to what a structured field can hold.
func appendInt(b []byte, v int64) []byte {
	return strconv.AppendInt(b, min(max(v, 0), 999_999_999_999_999), 10)
}

// appendString writes a string of RFC 9651. What is not printable ASCII becomes a question mark.
func appendString(b []byte, s string) []byte {
	b = append(b, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < ' ' || c > '~':
			b = append(b, '?')
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}
