package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// schedule is the checks of one customer of the policy "page", in the order of time.
type schedule []plannedCheck

type plannedCheck struct {
	region int
	at     time.Duration
}

// series is evenly spaced checks in one region.
func series(region int, from time.Duration, checks int, gap time.Duration) (s schedule) {
	for i := range checks {
		s = append(s, plannedCheck{region, from + time.Duration(i)*gap})
	}
	return s
}

// playSchedules sends each check on time, whether or not earlier ones were answered, to the nodes of its region in turn.
// A customer's key is the name and their index.
func playSchedules(ctx context.Context, regions [][]chaos.Node, name string, customers []schedule) [][]chaos.Answer {
	answers, began := make([][]chaos.Answer, len(customers)), time.Now()
	var calls sync.WaitGroup
	for n, checks := range customers {
		answers[n] = make([]chaos.Answer, len(checks))
		request := &weirv1.CheckRequest{Attributes: map[string]string{"load": "page", "customer": fmt.Sprint(name, "-", n)}}
		calls.Go(func() {
			turns := make([]int, len(regions))
			for i, c := range checks {
				pause(ctx, c.at-time.Since(began))
				turns[c.region]++
				turn := turns[c.region]
				calls.Go(func() { answers[n][i], _ = checkIn(ctx, regions, c.region, turn, request) })
			}
		})
	}
	calls.Wait()
	return answers
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
