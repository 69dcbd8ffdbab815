package known

import (
	"github.com/weirhq/weir/internal/base/memory"
	"github.com/weirhq/weir/internal/model/report"
)

const (
	// maxJobs bounds the memory of each queue. A scan finds the records of dropped syncs and reports.
	maxJobs = 50_000
	// maxHeld bounds the records that a node holds while the store is down.
	maxHeld = 50_000
	// heldFullAt is the memory limit below which maxHeld shrinks. It is lower than for the queues, because no scan finds usage that was not held.
	heldFullAt = memory.Ample / 2
)

// Bounds are maxJobs, report.MaxQueued and maxHeld under the node's memory budget.
type Bounds struct{ Jobs, Queued, held int }

func fitBounds(budget memory.Budget) Bounds {
	return Bounds{
		Jobs:   budget.Fit(maxJobs, memory.Ample),
		Queued: budget.Fit(report.MaxQueued, memory.Ample),
		held:   budget.Fit(maxHeld, heldFullAt),
	}
}
