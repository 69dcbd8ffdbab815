package main

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// schedule is the checks of one customer, in the order of time.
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

// play sends each check on time, whether or not earlier ones were answered, to the nodes of its region in turn.
// A customer's key is the name and their index.
func (p regionPolicy) play(t *lab.Trial, regions [][]chaos.Node, name string, customers []schedule) [][]chaos.Answer {
	answers := make([][]chaos.Answer, len(customers))
	t.Each(len(customers), func(n int) {
		checks := customers[n]
		answers[n] = make([]chaos.Answer, len(checks))
		request := &weirv1.CheckRequest{Attributes: map[string]string{"load": p.load, "customer": fmt.Sprint(name, "-", n)}}
		turns := make([]atomic.Int64, len(regions))
		t.Send(lab.Load{Calls: len(checks), Due: func(i int) time.Duration { return checks[i].at }}, func(i int) {
			region := checks[i].region
			answers[n][i], _ = checkIn(t.Ctx, regions, region, int(turns[region].Add(1)), request)
		})
	})
	return answers
}
