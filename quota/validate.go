package quota

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

var idPattern = regexp.MustCompile(`^[A-Za-z0-9_.:/-]{1,64}$`)

var unitPattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.-]{0,63}$`)

// choices are the values that a field may have.
var choices = map[string][]string{
	"algorithm":      {TokenBucket, SlidingLog, Concurrency},
	"scope":          {Global, Regional, Replicated},
	"enforcement":    {Exact, Leased},
	"onStoreFailure": {Local, Open, Closed},
	"onMissingKey":   {MissingShare, MissingSkip, MissingDeny},
}

// owners name the algorithms that a field is for; other fields are for all.
var owners = map[string]string{
	"capacity":        TokenBucket,
	"refillPerSecond": TokenBucket,
	"refillPerMinute": TokenBucket,
	"refillPerHour":   TokenBucket,
	"refillPerDay":    TokenBucket,
	"limit":           SlidingLog + " or " + Concurrency,
	"window":          SlidingLog,
	"lease":           Concurrency,
}

const (
	maxCount = 1 << 40
	tenYears = 10 * 365 * 24 * time.Hour
)

type checks []Problem

// want notes a problem unless ok.
func (c *checks) want(ok bool, path, reason, remedy string) {
	if !ok {
		*c = append(*c, Problem{Path: path, Reason: reason, Remedy: remedy})
	}
}

// nameless says that nobody can read an attribute's name; not every YAML parser can either.
func nameless(a string) bool {
	return a == "" || strings.ContainsFunc(a, func(r rune) bool { return !unicode.IsPrint(r) })
}

// Validate returns all that is wrong with a policy; paths begin at its fields.
func (p *Policy) Validate() []Problem {
	var c checks
	c.want(idPattern.MatchString(p.ID), "id", "needs 1 to 64 letters, digits or _ . : / -", "write a name like api-free")
	for _, a := range slices.Sorted(maps.Keys(p.Match)) {
		c.want(!nameless(a), "match."+a, "has an attribute without a name", "name it, as in { plan: free }")
		c.want(!strings.Contains(strings.TrimSuffix(p.Match[a], "*"), "*"), "match."+a, "has a * before the end", `end the pattern there, as in "GET /v1/*"`)
	}
	c.want(!slices.ContainsFunc(p.Key, nameless), "key", "has an attribute without a name", "name it, as in [apiKey]")
	c.choice("algorithm", p.Algorithm)
	c.choice("onMissingKey", p.OnMissingKey)
	c.want(p.OnMissingKey == "" || len(p.Key) > 0, "onMissingKey", "has no effect without a key", "add a key, or remove the field")
	c.want(p.Unit == "" || unitPattern.MatchString(p.Unit), "unit", "must be a letter followed by up to 63 letters, digits or _ . -", "write a name like tokens")
	c.choice("scope", p.Scope)
	c.choice("enforcement", p.Enforcement)
	c.want(p.OnStoreFailure != "", "onStoreFailure", "is missing", "say what happens when the store does not answer: local, open or closed")
	c.choice("onStoreFailure", p.OnStoreFailure)
	c.want(p.BorrowWait == nil || *p.BorrowWait >= 0 && *p.BorrowWait <= Duration(MaxBorrowWait), "borrowWait", "needs to be between 0s and 2s", "write 0s to never wait for other regions")
	c.want(p.SubBuckets >= 0 && p.SubBuckets <= 64, "subBuckets", "needs to be between 0 and 64", "write 8, say, for a key that is too hot for one slot")

	algorithm := cmp.Or(p.Algorithm, TokenBucket)
	bucket := algorithm == TokenBucket
	c.want(bucket || p.Scope != Replicated, "scope", "replicated is for token buckets", "write global or regional")
	c.want(bucket || p.Unit == "", "unit", "is for token buckets and quotas", "remove it")
	c.want(bucket || p.SubBuckets == 0, "subBuckets", "are for token buckets", "remove them")
	c.want(bucket || p.Enforcement != Leased, "enforcement", "leased is for token buckets", "remove it")
	if slices.Contains(choices["algorithm"], algorithm) && !c.foreign(p, algorithm) && !p.Unlimited {
		c.numbers(p.Numbers, algorithm)
	}
	return c
}

// With returns the policy with an override's numbers, if they suit it.
func (p *Policy) With(n Numbers) (Policy, error) {
	changed := *p
	changed.Numbers = n
	return changed, invalid(changed.Validate())
}

func (c *checks) choice(field, value string) {
	if known := choices[field]; value != "" && !slices.Contains(known, value) {
		c.want(false, field, fmt.Sprintf("cannot be %q", value), advice(nearest(value, known), known))
	}
}

// foreign finds fields that the policy's algorithm has no use for.
func (c *checks) foreign(p *Policy, algorithm string) (found bool) {
	v := reflect.ValueOf(*p)
	for _, f := range fields(v.Type()) {
		owner := owners[f.Name]
		if owner == "" || v.FieldByIndex(f.Index).IsZero() {
			continue
		}
		if p.Unlimited {
			c.want(false, f.Name, "contradicts unlimited: true", "remove one of the two")
		} else if !strings.Contains(owner, algorithm) {
			found = true
			c.want(false, f.Name, "is for algorithm "+owner+", not "+algorithm, "change the algorithm or remove the field")
		}
	}
	return found
}

func (c *checks) numbers(n Numbers, algorithm string) {
	count := func(v *int64, field, remedy string) float64 {
		c.want(v != nil, field, "is missing", remedy)
		c.want(v == nil || *v >= 0 && *v <= maxCount, field, "needs to be between 0 and 2^40", "write 0 to admit nothing, or unlimited: true instead to admit everything")
		if v == nil {
			return 0
		}
		return float64(*v)
	}
	switch algorithm {
	case TokenBucket:
		c.refill(n, count(n.Capacity, "capacity", "say how many may come at once"))
	case SlidingLog:
		count(n.Limit, "limit", "say how many may come in any window")
		c.want(n.Window >= Duration(time.Millisecond) && n.Window <= Duration(tenYears), "window", "needs to be between 1ms and ten years", "write for example 60s, 15m or 24h")
	case Concurrency:
		count(n.Limit, "limit", "say how many may run at once")
		c.want(n.Lease == 0 || n.Lease >= Duration(time.Second) && n.Lease <= Duration(tenYears), "lease", "needs to be between 1s and ten years", "write the time after which a lost holder's slot is free again, such as 30s")
	}
}

func (c *checks) refill(n Numbers, capacity float64) {
	var given []string
	for i, v := range []float64{n.RefillPerSecond, n.RefillPerMinute, n.RefillPerHour, n.RefillPerDay} {
		if v != 0 {
			given = append(given, "refillPer"+[]string{"Second", "Minute", "Hour", "Day"}[i])
		}
	}
	switch rate := n.Refill(); {
	case len(given) == 0:
		c.want(capacity == 0, "refillPerMinute", "is missing or 0", "say how many may come in the long run, by refillPerSecond, refillPerMinute, refillPerHour or refillPerDay")
	case len(given) > 1:
		c.want(false, given[1], "is a second refill beside "+given[0], "remove one of them")
	case !(rate > 0 && rate <= maxCount):
		c.want(false, given[0], "needs to be above 0 and at most 2^40 a second", "write for example 100")
	default:
		c.want(capacity/rate <= tenYears.Seconds(), given[0], "needs over ten years to fill the capacity", "raise it, or lower the capacity")
	}
}

// Lint returns what is valid and may surprise.
func Lint(policies []Policy) []string {
	var notes []string
	for _, p := range policies {
		note := func(ok bool, text string) {
			if !ok {
				notes = append(notes, p.ID+": "+text)
			}
		}
		note(len(p.Key) > 0 || p.Unlimited, "has no key, so all requests that match share one limit")
		global := p.Scope == "" || p.Scope == Global
		if rate := p.Refill(); global && rate > 0 {
			least := math.Ceil(rate * DefaultBorrowWait.Seconds())
			note(float64(*p.Capacity) >= least, fmt.Sprintf("refills before regions can lend to each other, so that up to 15 %% of the checks may be denied wrongly; a capacity of %.0f or more, or scope: regional, avoids it", least))
		}
		note(p.Algorithm != SlidingLog || p.Unlimited || *p.Limit <= 10_000, "keeps an entry of about 100 bytes per request in the window; a token bucket needs one entry per key")
	}
	return notes
}
