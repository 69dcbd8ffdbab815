package proxy

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/model/httpfields"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/middleware"
)

// costHeader is the header or trailer in which the app reports what a request has cost.
const costHeader = "Weir-Cost"

// A correction is repeated through the restart of a node. The node recognises a repeat for ten minutes.
const (
	retryPause = time.Second
	retryFor   = 2 * time.Minute
)

// corrections sends refunds and costs in the background. Its methods take the context of an admitted request.
type corrections struct {
	jobs    *background.Group
	metrics *metrics
	log     throttle.Log
}

func (c *corrections) refund(ctx context.Context) {
	c.send(ctx, func() error { return middleware.RefundPortion(ctx, middleware.RefundQuotas) })
}

func (c *corrections) settle(ctx context.Context, lines []string) {
	text := strings.Join(lines, ",")
	cost, err := parseCost(text)
	if err != nil {
		c.metrics.invalidCosts.Inc()
		c.log.Warn(ctx, "the app's Weir-Cost is invalid, so the estimate stays charged; write 5, or tokens=1200, or both with a comma",
			"value", fmt.Sprintf("%.100s", text), "error", err)
		return
	}
	c.send(ctx, func() error { return middleware.Settle(ctx, cost) })
}

func (c *corrections) send(ctx context.Context, call func() error) {
	started := c.jobs.TryGo(func() {
		if err := c.repeat(call); err != nil {
			c.metrics.lostCorrections.Inc()
			c.log.Warn(ctx, "a refund or reported cost has failed, so the estimate stays charged", "error", err)
		}
	})
	if !started {
		c.metrics.lostCorrections.Inc()
		c.log.Warn(ctx, "too many refunds and reported costs wait for a node, so the estimate stays charged")
	}
}

// repeat makes a call until a node has taken or refused it. A shutdown leaves it one more attempt.
func (c *corrections) repeat(call func() error) error {
	for end := time.Now().Add(retryFor); ; c.jobs.Sleep(retryPause) {
		last := c.jobs.Context().Err() != nil || time.Now().After(end)
		if err := call(); err == nil || last || wire.IsInvalid(err) {
			return err
		}
	}
}

// parseCost reads a list such as "5, tokens=1200".
func parseCost(text string) (middleware.Cost, error) {
	costs := map[string]int64{} // the plain cost has no unit
	for item := range strings.SplitSeq(text, ",") {
		unit, number, named := strings.Cut(item, "=")
		if !named {
			unit, number = number, unit
		}
		unit = strings.TrimSpace(unit)

		cost, err := httpfields.ParseCost(costHeader, strings.TrimSpace(number))
		if err != nil {
			return middleware.Cost{}, err
		}
		if _, repeated := costs[unit]; repeated || (named && unit == "") {
			return middleware.Cost{}, fmt.Errorf("header %s must have each unit once, and at most one cost without a unit", costHeader)
		}
		costs[unit] = cost
	}

	cost := middleware.Cost{Units: costs}
	if plain, ok := costs[""]; ok {
		cost.Plain = &plain
		delete(costs, "")
	}
	return cost, nil
}
