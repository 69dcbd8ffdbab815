// Package recent remembers the key values of the limits that a node has lately decided, since
// the hashes in its logs and reports cannot be reversed. It keeps them in memory only.
package recent

import (
	"iter"
	"strings"
	"sync"

	"github.com/weirhq/weir/internal/base/bounded"
	"github.com/weirhq/weir/quota"
)

const (
	// Remembered is the least number of limits that is remembered of each Kind. The most is twice that.
	Remembered = 4096
	// maxBytes bounds the key values of a limit that is remembered.
	maxBytes = 1 << 10
)

// Kind separates the limits, so that many of one kind do not displace the others.
type Kind int

// The kinds, by where their hashes are printed.
const (
	Logged   Kind = iota // denied
	Reported             // quotas
	Other
	Explained // by a look, which a person may have typed
)

// Limits is safe for concurrent use. The zero value is empty, and nil remembers nothing.
type Limits [Explained + 1]generations

// generations forgets the older half when the newer one is full.
type generations struct {
	mu     sync.RWMutex
	limits bounded.Map[string, Limit] // by Redis key
}

// Limit is the key of a policy with its values.
type Limit struct {
	Attributes, Values []string
}

// See remembers a limit, given the attributes that it matched.
func (m *Limits) See(kind Kind, l *quota.Limit, attributes map[string]string) {
	if m == nil || len(l.Policy.Key) == 0 {
		return
	}
	g := &m[kind]
	g.mu.RLock()
	_, known := g.limits.GetYoung(l.Key)
	g.mu.RUnlock()
	if known {
		return
	}
	values, size := make([]string, len(l.Policy.Key)), 0
	for i, name := range l.Policy.Key {
		value := attributes[name]
		if name == "apiKey" && l.OtherAPIKey != "" {
			value = l.OtherAPIKey
		}
		if size += len(value); size > maxBytes {
			return
		}
		values[i] = strings.Clone(value) // or it would keep its whole request alive
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.limits.Size = Remembered
	g.limits.Set(l.Key, Limit{l.Policy.Key, values})
}

// All yields the limits.
func (m *Limits) All() iter.Seq[Limit] { return m.upTo(Explained) }

// Checked yields those that were not only looked at.
func (m *Limits) Checked() iter.Seq[Limit] { return m.upTo(Other) }

func (m *Limits) upTo(last Kind) iter.Seq[Limit] {
	return func(yield func(Limit) bool) {
		for kind := Logged; m != nil && kind <= last; kind++ {
			g := &m[kind]
			g.mu.RLock()
			limits := g.limits.Values()
			g.mu.RUnlock()

			for _, l := range limits {
				if !yield(l) {
					return
				}
			}
		}
	}
}
