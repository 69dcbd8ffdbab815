package regional

import "sync"

// demand is what was asked for of each policy since the last report.
type demand struct {
	mu     sync.Mutex
	tokens map[string]float64
}

// Demand returns the tokens per policy that were asked for since the last call, denied ones included.
func (l *Limiter) Demand() map[string]float64 {
	l.demand.mu.Lock()
	defer l.demand.mu.Unlock()
	out := l.demand.tokens
	l.demand.tokens = map[string]float64{}
	return out
}

func (d *demand) add(charges []charge) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range charges {
		d.tokens[charges[i].Policy.ID] += min(charges[i].entry.Cost, charges[i].Capacity)
	}
}
