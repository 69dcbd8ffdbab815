package records

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// retellEvery makes up for lost messages, and informs nodes that have started since.
	retellEvery = 10 * time.Second
	// toldFor ends what a node has told before it stopped.
	toldFor = 3 * retellEvery
)

// unapplied sums the corrections that the region's nodes hold, by record.
type unapplied struct {
	// size bounds the records that other nodes can add.
	size int
	// inUse spares checks the lock while nothing is held.
	inUse atomic.Bool

	mu        sync.Mutex
	here      map[string]int64
	elsewhere map[string]map[string]toldUnits // by record and node
}

type toldUnits struct {
	units int64
	at    time.Time
}

// units returns the sum of this node, and that of the others.
func (u *unapplied) units(key string) (here, elsewhere int64) {
	if !u.inUse.Load() {
		return 0, 0
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, told := range u.elsewhere[key] {
		if time.Since(told.at) < toldFor {
			elsewhere += told.units
		}
	}
	return u.here[key], elsewhere
}

func (u *unapplied) edit(change func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	change()
	u.inUse.Store(len(u.here)+len(u.elsewhere) > 0)
}

// add changes this node's sum, and returns it.
func (u *unapplied) add(key string, units int64) (sum int64) {
	u.edit(func() {
		u.here[key] += units
		sum = u.here[key]
		if sum == 0 {
			delete(u.here, key)
		}
	})
	return sum
}

func (u *unapplied) allHere() map[string]int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return maps.Clone(u.here)
}

func (u *unapplied) hear(key, node string, units int64) {
	u.edit(func() {
		if u.elsewhere[key] == nil && len(u.elsewhere) < u.size {
			u.elsewhere[key] = map[string]toldUnits{}
		}
		if byNode := u.elsewhere[key]; byNode != nil {
			byNode[node] = toldUnits{units, time.Now()}
		}
	})
}

func (u *unapplied) forgetOld() {
	u.edit(func() {
		maps.DeleteFunc(u.elsewhere, func(_ string, byNode map[string]toldUnits) bool {
			maps.DeleteFunc(byNode, func(_ string, told toldUnits) bool { return time.Since(told.at) >= toldFor })
			return len(byNode) == 0
		})
	})
}
