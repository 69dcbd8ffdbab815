package observe

import (
	"maps"
	"sync"
)

// Demand is the tokens that checks have asked of each policy since the last report. The zero value is ready.
type Demand struct {
	mu     sync.Mutex
	tokens map[string]float64
}

// Add counts a check's cost.
func (d *Demand) Add(policy string, tokens float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.tokens == nil {
		d.tokens = map[string]float64{}
	}
	d.tokens[policy] += tokens
}

// Take returns the demand and starts again.
func (d *Demand) Take() map[string]float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	taken := make(map[string]float64, len(d.tokens))
	maps.Copy(taken, d.tokens)
	clear(d.tokens)
	return taken
}
