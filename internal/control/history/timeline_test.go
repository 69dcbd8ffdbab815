package history

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/model/activity"
)

// stopAfter judges five silent minutes after the given checks per minute, on a stream's first day.
func stopAfter(runs ...[]int64) *Stop {
	var minutes timeline
	for i, n := range append(slices.Concat(runs...), run(silentMinutes, 0)...) {
		minutes = append(minutes, Point{Start: time.Unix(int64(60*i), 0), Counts: activity.Counts{Admitted: n}, Coverage: Complete})
	}
	return findStop(Stream{}, minutes, nil)
}

func run(minutes int, checks int64) []int64 { return slices.Repeat([]int64{checks}, minutes) }

func TestOnlySteadyTrafficStops(t *testing.T) {
	assert.NotNil(t, stopAfter(run(20, 6)))
	assert.NotNil(t, stopAfter(run(40, 60), run(7, 0), run(5, 60)), "soon after another mistake")

	assert.Nil(t, stopAfter(run(15, 600)), "a short load test")
	assert.Nil(t, stopAfter(run(600, 3)), "a trickle")
	assert.Nil(t, stopAfter(slices.Repeat([]int64{0, 90, 90, 90, 90, 90}, 50)), "bursts")
	assert.Nil(t, stopAfter(run(300, 60), run(10, 30), run(5, 8)), "an evening")
	assert.Nil(t, stopAfter(run(120, 0), run(120, 60)), "a batch's first night")
}

func TestAHabitualPauseMayTakeTwiceAsLong(t *testing.T) {
	stop := stopAfter(slices.Repeat(append(run(50, 60), run(10, 0)...), habit), run(50, 60))
	require.NotNil(t, stop)
	assert.Equal(t, 20*time.Minute, stop.due.Sub(stop.Since))
}
