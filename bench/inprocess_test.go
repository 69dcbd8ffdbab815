package main

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// The callers can answer 6,400 checks a second at most, so the last of 3,200 waits for 400 ms.
func TestAServicesBacklogCountsAsLatency(t *testing.T) {
	slow := func(context.Context, *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
		time.Sleep(10 * time.Millisecond)
		return &weirv1.CheckResponse{Allowed: new(true)}, nil
	}
	group := customerGroup{Plan: "plan", Name: "name", Customers: 2, PerSecond: 32_000}
	load := serviceLoad{Start: time.Now(), Duration: 100 * time.Millisecond, Groups: []customerGroup{group}, Services: 1}

	tally := load.play(t.Context(), slow)[0]

	assert.Equal(t, map[string]int64{"plan-name-0": 1600, "plan-name-1": 1600}, tally.Admitted)
	assert.Greater(t, tally.percentile(50), 150*time.Millisecond)
	assert.Greater(t, tally.percentile(99), 350*time.Millisecond)
	assert.GreaterOrEqual(t, tally.Took, 500*time.Millisecond)
}
