package quota

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// DefaultLease is how long a concurrency slot is held without Renew.
const DefaultLease = 30 * time.Second

// Index finds the limits that a request meets. Overrides may change while it is in use.
type Index struct {
	set Set
	// exact finds policies by one condition without a wildcard; rest holds those that have none.
	exact   map[condition][]int
	rest    []int
	skipped []Skipped

	mu        sync.RWMutex
	overrides map[string]Override // by store key
}

type condition struct{ attribute, value string }

// NewIndex returns the index of a set of policies and the overrides in force.
// It leaves out those that this version cannot apply; Skipped lists them.
func NewIndex(set Set, overrides []Override) *Index {
	set.Policies = slices.SortedFunc(slices.Values(set.Policies), func(a, b Policy) int { return strings.Compare(a.ID, b.ID) })
	x := &Index{set: set, exact: map[condition][]int{}, overrides: map[string]Override{}}
	for i := range set.Policies {
		if reason := set.Policies[i].unusable(); reason != "" {
			x.skipped = append(x.skipped, Skipped{set.Policies[i].ID, reason})
		} else if c, ok := set.Policies[i].exact(); ok {
			x.exact[c] = append(x.exact[c], i)
		} else {
			x.rest = append(x.rest, i)
		}
	}
	x.Override(overrides)
	return x
}

// exact returns a condition that only one value meets; the smallest, so that it does not depend on map order.
func (p *Policy) exact() (c condition, ok bool) {
	for a, v := range p.Match {
		if !strings.HasSuffix(v, "*") && (!ok || a < c.attribute) {
			c, ok = condition{a, v}, true
		}
	}
	return c, ok && c.value != "" // an absent attribute is not among those that are looked up
}

// Override puts overrides into force, and ends those without numbers.
func (x *Index) Override(changed []Override) {
	x.mu.Lock()
	defer x.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(x.overrides, func(_ string, o Override) bool { return !o.Expires.IsZero() && o.Expires.Before(now) })
	for _, o := range changed {
		if key := storeKey(o.Policy, o.Key); o.Numbers == nil && o.Unreadable == nil {
			delete(x.overrides, key)
		} else {
			x.overrides[key] = o
		}
	}
}

// Set returns the policies that the index was built from, skipped ones included.
func (x *Index) Set() Set { return x.set }

// Overrides returns those that Override was told of and that did not end.
func (x *Index) Overrides() []Override {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.Collect(maps.Values(x.overrides))
}

// Resolve returns the limits that a request with these attributes meets, by policy id.
func (x *Index) Resolve(attributes map[string]string) []Limit {
	var few [8]int
	found := few[:0]
	for a, v := range attributes {
		found = x.match(found, x.exact[condition{a, v}], attributes)
	}
	found = x.match(found, x.rest, attributes)
	slices.Sort(found)
	limits := make([]Limit, 0, len(found))
	for _, i := range found {
		if l := x.limit(&x.set.Policies[i], attributes); !l.Numbers.Unlimited {
			limits = append(limits, l)
		}
	}
	return limits
}

// Limit applies one policy to these attributes, whether or not its conditions hold.
// It reports false when there is nothing to count: the policy is unknown, skipped or unlimited.
func (x *Index) Limit(policyID string, attributes map[string]string) (Limit, bool) {
	p := x.set.Policy(policyID)
	if p == nil || p.unusable() != "" {
		return Limit{}, false
	}
	l := x.limit(p, attributes)
	return l, !l.Numbers.Unlimited
}

// match adds the candidates whose conditions hold.
func (x *Index) match(found, candidates []int, attributes map[string]string) []int {
next:
	for _, i := range candidates {
		for a, pattern := range x.set.Policies[i].Match {
			v := attributes[a]
			prefix, wild := strings.CutSuffix(pattern, "*")
			if wild && (v == "" || !strings.HasPrefix(v, prefix)) || !wild && v != pattern {
				continue next
			}
		}
		found = append(found, i)
	}
	return found
}

// limit applies a policy to a request.
func (x *Index) limit(p *Policy, attributes map[string]string) Limit {
	var stack [4]string
	values := stack[:0]
	for _, a := range p.Key {
		values = append(values, attributes[a])
	}
	l := Limit{Policy: p, Numbers: &p.Numbers, Key: storeKey(p.ID, values)}
	if i := slices.Index(values, ""); i >= 0 {
		l.MissingKey = p.Key[i]
	}
	x.mu.RLock()
	if len(x.overrides) > 0 {
		if o, ok := x.overrides[l.Key]; ok && o.Numbers.suit(p) && (o.Expires.IsZero() || time.Now().Before(o.Expires)) {
			l.Numbers = o.Numbers
		}
	}
	x.mu.RUnlock()
	if l.Numbers.Unlimited {
		return l // has no numbers
	}
	switch p.Algorithm {
	case SlidingLog:
		// Another algorithm is another key, so that a policy that changes it starts anew.
		l.Key += "#log"
		l.Capacity, l.Window = float64(*l.Numbers.Limit), time.Duration(l.Numbers.Window)
	case Concurrency:
		l.Key += "#slots"
		l.Capacity, l.Window = float64(*l.Numbers.Limit), time.Duration(l.Numbers.Lease)
		if l.Window == 0 {
			l.Window = DefaultLease
		}
	default:
		l.Capacity, l.Refill = float64(*l.Numbers.Capacity), l.Numbers.Refill()
	}
	return l
}

// suit says whether numbers of an override are for the policy's algorithm, which may have changed since.
func (n *Numbers) suit(p *Policy) bool {
	if n == nil {
		return false
	}
	if p.Algorithm == SlidingLog || p.Algorithm == Concurrency {
		return n.Unlimited || n.Limit != nil && (n.Window > 0) == (p.Algorithm == SlidingLog)
	}
	return n.Unlimited || n.Capacity != nil
}

// Refill in tokens per second.
func (n *Numbers) Refill() float64 {
	return n.RefillPerSecond + n.RefillPerMinute/60 + n.RefillPerHour/3600 + n.RefillPerDay/86400
}

// storeKey names what a policy counts for these values: rl:{first}:policy#rest.
// The braces hold the first value, which decides the hash slot: policies that
// count by the tenant first are decided together. Values are hashed, since some are secrets.
func storeKey(policy string, values []string) string {
	var stack [128]byte
	key := append(stack[:0], "rl:{"...)
	if len(values) > 0 {
		key = appendDigest(key, values[:1])
	} else {
		key = append(key, policy...)
	}
	key = append(append(key, "}:"...), policy...)
	if len(values) > 1 {
		key = appendDigest(append(key, '#'), values[1:])
	}
	return string(key)
}

// appendDigest hashes values so that no two lists meet: each goes in with its length.
func appendDigest(key []byte, values []string) []byte {
	var stack [256]byte
	b := stack[:0]
	for _, v := range values {
		b = binary.AppendUvarint(b, uint64(len(v)))
		b = append(b, v...)
	}
	sum := sha256.Sum256(b)
	return hex.AppendEncode(key, sum[:8])
}

// RequestEntry is the limit "once a minute" that recognises a repeated request.
// It shares the slot of key.
func RequestEntry(key, id string) Entry {
	key = string(appendDigest([]byte(key[:strings.IndexByte(key, '}')+1]+"::"), []string{id}))
	return Entry{Key: key, Capacity: 1, Refill: 1. / 60, Cost: 1}
}

// SubKey names one of the sub-buckets that a hot key is spread over.
func SubKey(key string, i int) string {
	end := strings.IndexByte(key, '}')
	return key[:end] + "." + strconv.Itoa(i) + key[end:]
}

// Slot is the part of a key that decides where it lives. Entries of one slot are taken together.
func Slot(key string) string {
	return key[strings.IndexByte(key, '{')+1 : strings.IndexByte(key, '}')]
}
