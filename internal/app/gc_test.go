package app

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestANodeWithABacklogDoesNotTakeFiveTimesItsHeap(t *testing.T) {
	largestHeap := func(live, data float64) float64 { return live + live*float64(gcPercent(live, data))/100 }
	assert.InEpsilon(t, 50e6, largestHeap(10e6, 0), 0.01, "a small heap is rarely collected")
	assert.InEpsilon(t, 350e6, largestHeap(210e6, 200e6), 0.01, "a directory")
	assert.Less(t, largestHeap(505e6, 0), 1e9, "nearly full queues")
	assert.Less(t, largestHeap(563e6, 0), 1.1e9, "full queues, as in docs/benchmarks.md")
}
