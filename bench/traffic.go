package main

import (
	"context"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// traffic is the way in which the customers of a line send their requests.
type traffic interface {
	play(ctx context.Context, regions [][]chaos.Node, line string) []customer
}

// customer is what one key was answered.
type customer struct {
	answers []chaos.Answer
	// remaining has an element per answer, for sequential customers only.
	remaining []int64
	// rerouted says that some checks went to another region than their answers name.
	rerouted bool
}

// crowd sends at random times, or in instant bursts.
type crowd chaos.Customers

func (c crowd) play(ctx context.Context, regions [][]chaos.Node, line string) (all []customer) {
	for _, answers := range chaos.Customers(c).Play(ctx, regions, map[string]string{"line": line}) {
		all = append(all, customer{answers: answers})
	}
	return all
}

// impatient is traffic behind a gateway with Envoy's default timeout.
type impatient struct{ traffic }

func (c impatient) play(ctx context.Context, regions [][]chaos.Node, line string) []customer {
	return c.traffic.play(ctx, withDeadlines(regions), line)
}

func withDeadlines(regions [][]chaos.Node) [][]chaos.Node {
	hurried := make([][]chaos.Node, len(regions))
	for i, nodes := range regions {
		for _, node := range nodes {
			hurried[i] = append(hurried[i], withDeadline{node})
		}
	}
	return hurried
}

type withDeadline struct{ chaos.Node }

func (n withDeadline) Check(ctx context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	return n.Node.Check(ctx, r)
}

// sessions are customers who each send one series of checks.
type sessions struct {
	count  int
	within time.Duration // in which all of them start
	checks int
	gap    time.Duration
	// sequential customers wait for each answer.
	sequential bool
	// stay is the number of checks after which a customer moves to the next region.
	stay int
}

func (s sessions) play(ctx context.Context, regions [][]chaos.Node, line string) []customer {
	all := make([]customer, s.count)
	var wg sync.WaitGroup
	for n := range all {
		c, request := &all[n], &weirv1.CheckRequest{Attributes: map[string]string{"line": line, "customer": strconv.Itoa(n)}}
		c.answers = make([]chaos.Answer, s.checks)
		check := func(i int) (remaining int64) {
			c.answers[i], remaining = checkIn(ctx, regions, (n+i/s.stay)%len(regions), i, request)
			return remaining
		}
		wg.Go(func() {
			for i := range s.checks {
				if s.sequential {
					c.remaining = append(c.remaining, check(i))
				} else {
					wg.Go(func() { check(i) })
				}
				time.Sleep(s.gap)
			}
		})
		time.Sleep(s.within / time.Duration(s.count))
	}
	wg.Wait()
	return all
}

// checkIn sends a check of cost 1 to the node of a region whose turn it is.
func checkIn(ctx context.Context, regions [][]chaos.Node, region, turn int, request *weirv1.CheckRequest) (a chaos.Answer, remaining int64) {
	a.Region, a.Cost, a.Sent = region, 1, time.Now()
	r, err := regions[region][turn%len(regions[region])].Check(ctx, request)
	a.Done, a.Allowed, a.Err = time.Now(), r.GetAllowed(), err
	for _, d := range r.GetDecisions() {
		a.Source, remaining = d.GetSource(), d.GetRemaining()
	}
	return a, remaining
}

func (c customer) calledSeveralRegions() bool {
	return c.rerouted || slices.ContainsFunc(c.answers, func(a chaos.Answer) bool { return a.Region != c.answers[0].Region })
}

// remainingError is the largest difference between remaining and a central bucket with the same admissions.
func (c customer) remainingError(limit chaos.Limit) (worst float64) {
	central := chaos.NewCentral(limit)
	for i, remaining := range c.remaining {
		a := c.answers[i]
		if a.Allowed {
			central.Charge(a.Done, a.Cost)
		}
		worst = max(worst, math.Abs(float64(remaining)-max(0, central.Left(a.Done))))
	}
	return worst
}
