package observe

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/quota"
)

const (
	// maxHot bounds the keys of one count. A hot key is among the first that are seen.
	maxHot = 100_000
	// samplesPerStep is how many checks are sampled before the sampling rate halves.
	samplesPerStep = 256
)

// HotKey is the traffic of one limit. Attributes are those of one check, including secret ones.
// Denied includes the admitted checks that a shadow policy would have denied.
type HotKey struct {
	quota.Limit
	Attributes     map[string]string
	Checks, Denied int64
}

// HotKeys counts checks by key while somebody watches. The zero value is ready.
type HotKeys struct {
	top     atomic.Pointer[top] // nil while no count is running
	topTurn sync.Mutex
}

// Count counts every check for a time.
func (h *HotKeys) Count(ctx context.Context, d time.Duration) []*HotKey {
	return h.countKeys(ctx, d, &keyCounter{exact: true})
}

// Sample is Count for a sample that grows with the logarithm of the traffic.
func (h *HotKeys) Sample(ctx context.Context, d time.Duration) []*HotKey {
	return h.countKeys(ctx, d, &keyCounter{})
}

func (h *HotKeys) countKeys(ctx context.Context, d time.Duration, c *keyCounter) []*HotKey {
	c.keys = map[hotKeyID]*HotKey{}
	h.watch(ctx, d, c)
	c.mu.Lock()
	defer c.mu.Unlock()
	keys := slices.Collect(maps.Values(c.keys))
	clear(c.keys) // a check in flight may still count
	return keys
}

func (h *HotKeys) watch(ctx context.Context, d time.Duration, c *keyCounter) {
	h.updateTop(func(t top) top { return append(t, c) })
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	h.updateTop(func(t top) top { return slices.DeleteFunc(t, func(other *keyCounter) bool { return other == c }) })
}

// top lists the counts that are running. It is replaced, never changed.
type top []*keyCounter

func (h *HotKeys) updateTop(change func(top) top) {
	h.topTurn.Lock()
	defer h.topTurn.Unlock()
	var next top
	if t := h.top.Load(); t != nil {
		next = slices.Clone(*t)
	}
	if next = change(next); len(next) == 0 {
		h.top.Store(nil)
	} else {
		h.top.Store(&next)
	}
}

// See adds a check to the running counts. It calls sightings only for a check that a count of subjects samples.
func (h *HotKeys) See(allowed bool, verdicts []Verdict, sightings func() []Sighting) {
	t := h.top.Load()
	if t == nil {
		return
	}
	for _, c := range *t {
		if c.exact {
			c.add(allowed, verdicts, 1)
			continue
		}
		sampled := &c.denied
		if allowed {
			sampled = &c.admitted
		}
		// A check that is sampled with probability 1/weight stands for weight checks.
		if weight := int64(1) << (sampled.Load() / samplesPerStep); rand.Int64()&(weight-1) == 0 {
			sampled.Add(1)
			if c.subjects != nil {
				c.addSubjects(sightings(), weight)
			} else {
				c.add(allowed, verdicts, weight)
			}
		}
	}
}

// hotKeyID includes the policy, because quotas on one meter share their key.
type hotKeyID struct{ policy, key string }

type keyCounter struct {
	exact bool
	// Samples taken. Denials are sampled apart, so that rare ones are all seen.
	admitted, denied atomic.Int64

	mu sync.Mutex
	// A counter has either keys or subjects.
	keys     map[hotKeyID]*HotKey
	subjects map[subject.Subject]*subject.Traffic
}

func (c *keyCounter) add(allowed bool, verdicts []Verdict, weight int64) {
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
			if k = (&HotKey{Limit: *v.Limit}); !c.exact {
				k.Attributes = maps.Clone(v.Attributes)
			}
			c.keys[id] = k
		}
		k.Checks += weight
		if v.denies(allowed) {
			k.Denied += weight
		}
	}
}
