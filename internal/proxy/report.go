package proxy

import (
	"context"
	"fmt"
	"strings"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/httpfields"
	"github.com/weirhq/weir/internal/rpc/client"
)

// costHeader is the header or trailer in which the app reports what a request has cost.
const costHeader = "Weir-Cost"

// correct refunds a request that the app has failed, or charges the cost that it has reported.
// The message leaves with the release of the request's slots, if that is still to come. Later calls do nothing.
func (x *exchange) correct(ctx context.Context) {
	request := client.RequestIn(ctx)
	if request == nil || x.corrected {
		return
	}
	x.corrected = true

	failed := x.outcome == appError || x.outcome == noAnswer
	if failed && !x.proxy.config.BillErrors {
		request.CorrectAtEnd(client.Correction{Refund: weirv1.RefundScope_REFUND_SCOPE_QUOTAS})
		return
	}
	if len(x.cost) == 0 {
		return
	}

	text := strings.Join(x.cost, ",")
	cost, err := parseCost(text)
	if err != nil {
		x.proxy.metrics.invalidCosts.Inc()
		x.proxy.log.Warn(ctx, "the app's Weir-Cost is invalid, so the estimate stays charged; write 5, or tokens=1200, or both with a comma",
			"value", fmt.Sprintf("%.100s", text), "error", err)
		return
	}
	request.CorrectAtEnd(cost)
}

// parseCost reads a list such as "5, tokens=1200".
func parseCost(text string) (client.Correction, error) {
	costs := map[string]int64{} // the plain cost has no unit
	for item := range strings.SplitSeq(text, ",") {
		unit, number, named := strings.Cut(item, "=")
		if !named {
			unit, number = number, unit
		}
		unit = strings.TrimSpace(unit)

		cost, err := httpfields.ParseCost(costHeader, strings.TrimSpace(number))
		if err != nil {
			return client.Correction{}, err
		}
		if _, repeated := costs[unit]; repeated || (named && unit == "") {
			return client.Correction{}, fmt.Errorf("header %s must have each unit once, and at most one cost without a unit", costHeader)
		}
		costs[unit] = cost
	}

	cost := client.Correction{Units: costs}
	if plain, ok := costs[""]; ok {
		cost.Plain = &plain
		delete(costs, "")
	}
	return cost, nil
}
