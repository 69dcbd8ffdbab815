// Package memory fits the bounds of queues and caches to a node's memory.
// docs/operations.md states the rule.
package memory

import "runtime/debug"

// Ample is the limit from which no bound is reduced.
const Ample = 2 << 30

// Scarce is the limit below which bounds shrink no further, since the rest of a node needs half of that.
const Scarce = 64 << 20

// Budget is the memory of one node, in bytes. A node without one has the whole process.
type Budget int64

// Bytes returns the budget, or else Go's memory limit.
// That takes a lock of the runtime, so callers keep the result, also of Fit.
func (b Budget) Bytes() int64 {
	if b > 0 {
		return int64(b)
	}
	return debug.SetMemoryLimit(-1)
}

// Fit returns a bound that is n at fullAt bytes or more, and shrinks in proportion below that.
func (b Budget) Fit(n int, fullAt int64) int {
	limit := min(max(b.Bytes(), Scarce), fullAt)
	return int(int64(n) * limit / fullAt)
}

// Fit is Budget.Fit for the whole process.
func Fit(n int, fullAt int64) int { return Budget(0).Fit(n, fullAt) }
