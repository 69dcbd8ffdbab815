package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/bench/internal/lab"
)

func TestCPUFiguresAreMediansOfRatiosWithinARun(t *testing.T) {
	// run takes the microseconds of a check, of which Redis needs a quarter.
	run := func(ratelimit, current, released float64) cpuRun {
		row := func(name string, micros float64) *meteredServer {
			return &meteredServer{server: server{name: name}, answered: 4, ownMicros: 3 * micros, redisMicros: micros}
		}
		return cpuRun{row("ratelimit", ratelimit), []*meteredServer{row("Weir", current)}, []*meteredServer{row("Weir", released)}}
	}
	report := func(runs ...cpuRun) (string, error) {
		var out strings.Builder
		err := lab.Command(func(t *lab.Trial, _ *lab.Flags) {
			printPlanCPU(t, runs)
			compareCPU(t, runs, "old")
		}).Execute(t.Context(), &out, "speed", nil)
		return out.String(), err
	}

	t.Run("one slow run", func(t *testing.T) {
		out, err := report(run(100, 120, 100), run(400, 200, 200), run(200, 180, 200))

		require.NoError(t, err)
		assert.Contains(t, out, "| Weir | 135.0 | 45.0 | 0.90 | 0.50 | 1.20 |")
		assert.Contains(t, out, "| Weir | 1.00 | 1.00 | 1.00 |")
	})

	t.Run("most runs are slow", func(t *testing.T) {
		out, err := report(run(100, 120, 100), run(100, 50, 100), run(100, 130, 100))

		require.Error(t, err)
		assert.Contains(t, out, "- Broken: Weir: the node needs 1.20 times the CPU of old.")
	})
}
