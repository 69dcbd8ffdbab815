package regional

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/quota"
)

const (
	// maxHot bounds the keys of one count. A hot key is among the first that are seen.
	maxHot = 100_000
	// samplesPerStep is how many checks are sampled before the sampling rate halves.
	samplesPerStep = 256
)

// HotKey is the traffic of one limit.
type HotKey struct {
	quota.Limit
	// Attributes of one of its checks, including secret ones.
	Attributes map[string]string
	// Denied includes the checks that a shadow policy would have denied.
	Checks, Denied int64
}

// Top counts the checks that arrive while it runs, and those that are denied, by store key.
func (l *Limiter) Top(ctx context.Context, d time.Duration) (requests, denials map[string]int64) {
	requests, denials = map[string]int64{}, map[string]int64{}
	for _, k := range l.countKeys(ctx, d, &keyCounter{exact: true}) {
		if requests[k.Key] += k.Checks; k.Denied > 0 {
			denials[k.Key] += k.Denied
		}
	}
	return requests, denials
}

// SampleKeys is Top for continuous use. It counts the first 256 admitted and 256 denied checks exactly
// and estimates the rest, so its work and memory grow with the logarithm of the traffic.
func (l *Limiter) SampleKeys(ctx context.Context, d time.Duration) []*HotKey {
	return l.countKeys(ctx, d, &keyCounter{})
}

func (l *Limiter) countKeys(ctx context.Context, d time.Duration, c *keyCounter) []*HotKey {
	c.keys = map[hotKeyID]*HotKey{}
	l.updateTop(func(t top) top { return append(t, c) })
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	l.updateTop(func(t top) top { return slices.DeleteFunc(t, func(other *keyCounter) bool { return other == c }) })
	c.mu.Lock()
	defer c.mu.Unlock()
	keys := slices.Collect(maps.Values(c.keys))
	clear(c.keys) // a check in flight may still count
	return keys
}

// top lists the counts that are running. It is replaced, never changed.
type top []*keyCounter

func (l *Limiter) updateTop(change func(top) top) {
	l.topTurn.Lock()
	defer l.topTurn.Unlock()
	var next top
	if t := l.top.Load(); t != nil {
		next = slices.Clone(*t)
	}
	if next = change(next); len(next) == 0 {
		l.top.Store(nil)
	} else {
		l.top.Store(&next)
	}
}

func (t top) see(a *Answer, attributes map[string]string) {
	for _, c := range t {
		if c.exact {
			c.add(a.Verdicts, nil, 1)
			continue
		}
		sampled := &c.denied
		if a.Allowed {
			sampled = &c.admitted
		}
		// A check that is sampled with probability 1/weight stands for weight checks.
		if weight := int64(1) << (sampled.Load() / samplesPerStep); rand.Int64()&(weight-1) == 0 {
			sampled.Add(1)
			c.add(a.Verdicts, attributes, weight)
		}
	}
}

// hotKeyID includes the policy, because quotas on one meter share their key.
type hotKeyID struct{ policy, key string }

type keyCounter struct {
	exact bool
	// Samples taken. Denials are sampled apart, so that rare ones are all seen.
	admitted, denied atomic.Int64

	mu   sync.Mutex
	keys map[hotKeyID]*HotKey
}

func (c *keyCounter) add(verdicts []Verdict, attributes map[string]string, weight int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range verdicts {
		v := &verdicts[i]
		id := hotKeyID{v.Policy.ID, v.Key}
		k := c.keys[id]
		if k == nil {
			if len(c.keys) == maxHot {
				continue
			}
			k = &HotKey{Limit: v.Limit, Attributes: maps.Clone(attributes)}
			c.keys[id] = k
		}
		if k.Checks += weight; !v.Allowed {
			k.Denied += weight
		}
	}
}
