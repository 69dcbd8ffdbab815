package main

import (
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// traffic is the way in which the customers of a line send their requests.
type traffic interface {
	play(t *lab.Trial, regions [][]chaos.Node, line string) []customer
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

func (c crowd) play(t *lab.Trial, regions [][]chaos.Node, line string) (all []customer) {
	for _, answers := range chaos.Customers(c).Play(t.Ctx, regions, map[string]string{"line": line}) {
		all = append(all, customer{answers: answers})
	}
	return all
}

// send returns the answers of all customers, whose checks have the attribute customer beside their number.
func (c crowd) send(t *lab.Trial, regions [][]chaos.Node, customer string) []chaos.Answer {
	return slices.Concat(c.sendEach(t, regions, "customer", customer)...)
}

// sendEach is send for any attribute, with the answers by customer.
func (c crowd) sendEach(t *lab.Trial, regions [][]chaos.Node, attribute, value string) [][]chaos.Answer {
	answers := chaos.Customers(c).Play(t.Ctx, regions, map[string]string{attribute: value})
	t.Must(t.Ctx.Err())
	return answers
}

// tally is a verdict with its shares.
type tally struct{ chaos.Verdict }

func count(answers ...[]chaos.Answer) *tally { return &tally{chaos.Count(slices.Concat(answers...))} }

func (v *tally) percent(checks int) float64 { return lab.Percent(checks, v.Checks) }
func (v *tally) deniedPercent() float64     { return v.percent(v.Checks - v.Allowed - v.Failed) }
func (v *tally) failedPercent() float64     { return v.percent(v.Failed) }

// impatient is traffic behind a gateway with Envoy's default timeout.
type impatient struct{ traffic }

func (c impatient) play(t *lab.Trial, regions [][]chaos.Node, line string) []customer {
	return c.traffic.play(t, withDeadlines(regions), line)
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

func (s sessions) play(t *lab.Trial, regions [][]chaos.Node, line string) []customer {
	all := make([]customer, s.count)
	t.Send(lab.Even(s.count, s.within), func(n int) {
		c, request := &all[n], &weirv1.CheckRequest{Attributes: map[string]string{"line": line, "customer": strconv.Itoa(n)}}
		c.answers = make([]chaos.Answer, s.checks)
		check := func(i int) (remaining int64) {
			c.answers[i], remaining = checkIn(t.Ctx, regions, (n+i/s.stay)%len(regions), i, request)
			return remaining
		}
		if !s.sequential {
			t.Send(lab.Even(s.checks, time.Duration(s.checks)*s.gap), func(i int) { check(i) })
			return
		}
		for i := range s.checks {
			c.remaining = append(c.remaining, check(i))
			t.Sleep(s.gap)
		}
	})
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
