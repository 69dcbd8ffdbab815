// Package busy finds the limits that a node checks so often that a lease saves scripts.
//
// A lease costs about ten scripts a second, and a few more to open and close it. So a limit must
// have a run of checks at a rate that pays for the former, and of a length that hides the latter
// even if the run ends just then. Denied checks do not count: a node repeats those from memory.
package busy

import (
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/bounded"
)

const (
	// DefaultRun is the number of checks in a run before its limit is busy.
	DefaultRun = 50
	// maxGap is how much each check prolongs its run, which thus needs 50 checks a second.
	maxGap = 20 * time.Millisecond

	// A run survives a pause of pausePerCheck for each of its checks, from minPause to maxPause.
	// The longer it is, the more scripts it has saved for a lease that turns out to be idle.
	pausePerCheck = 2 * time.Millisecond
	minPause      = 100 * time.Millisecond
	maxPause      = 500 * time.Millisecond

	// maxKeys is how many of the last limits a table keeps at least. A busy one is among them.
	maxKeys = 5000
)

// Table counts the checks of one node. It is safe for concurrent use.
type Table struct {
	mu        sync.Mutex
	runs      bounded.Map[string, run]
	busyAfter int64
}

// run is checks of one limit in quick succession.
type run struct {
	checks float64
	// ends is when the run is over, unless another check prolongs it.
	ends time.Time
}

// NewTable returns a table in which no limit is busy.
func NewTable() *Table {
	return &Table{runs: bounded.Map[string, run]{Size: maxKeys}, busyAfter: DefaultRun}
}

// SetRun replaces DefaultRun.
func (t *Table) SetRun(checks int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.busyAfter = checks
}

// Count adds an admitted check of a limit. Its weight is 1, or less if the limit's lease takes more
// scripts to open and close.
func (t *Table) Count(key string, at time.Time, weight float64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	r := t.runAt(key, at)
	r.checks += weight
	pause := min(max(minPause, time.Duration(r.checks)*pausePerCheck), maxPause)
	if left := r.ends.Sub(at); left < pause {
		r.ends = at.Add(min(left+maxGap, pause))
	}
	t.runs.Set(key, r)
}

// IsBusy reports whether a limit is in a run that is long enough.
func (t *Table) IsBusy(key string, at time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.runAt(key, at).checks >= float64(t.busyAfter)
}

func (t *Table) runAt(key string, at time.Time) run {
	r, _ := t.runs.Get(key)
	if at.After(r.ends) {
		return run{ends: at}
	}
	return r
}
