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
	return findStop(Stream{}, newTimeline(time.Minute, slices.Concat(runs...), run(silentMinutes, 0)), nil)
}

// newTimeline ends on a Monday at 13:00.
func newTimeline(step time.Duration, runs ...[]int64) (t timeline) {
	checks := slices.Concat(runs...)
	end := time.Date(2000, time.January, 10, 13, 0, 0, 0, time.UTC)
	for i, n := range checks {
		start := end.Add(time.Duration(i-len(checks)) * step)
		t = append(t, Point{Start: start, Counts: activity.Counts{Admitted: n}, Coverage: Complete})
	}
	return t
}

func run(steps int, checks int64) []int64 { return slices.Repeat([]int64{checks}, steps) }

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

func TestMondaysLunchMayTakeTwoHours(t *testing.T) {
	hours := newTimeline(time.Hour, run(5*24, 3600), run(2*24, 0), run(13, 3600))
	stop := findStop(Stream{}, newTimeline(time.Minute, run(60, 60), run(silentMinutes, 0)), hours)
	require.NotNil(t, stop)
	assert.Equal(t, 2*time.Hour, stop.due.Sub(stop.Since))
}
