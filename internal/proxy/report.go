package proxy

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/weirhq/weir/internal/model/httpfields"
	"github.com/weirhq/weir/internal/rpc/client"
	"github.com/weirhq/weir/internal/rpc/client/finishes"
)

const (
	// costHeader is the header or trailer in which the app reports what a request has cost.
	costHeader = "Weir-Cost"
	// With ticketHeader, the app can finish a request itself. It answers with holdHeader if it will.
	ticketHeader = "Weir-Ticket"
	holdHeader   = "Weir-Hold"
)

// admitted is the handler of the requests that the middleware lets pass. It is a client.Proxy.
type admitted struct{ proxy *Proxy }

func (a admitted) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if warnings := client.RequestIn(r.Context()).Response.GetWarnings(); len(warnings) > 0 && len(a.proxy.config.Estimates) > 0 {
		a.proxy.log.Warn(r.Context(), "a part of --estimate is not reserved", "cause", warnings[0])
	}
	if x := exchangeIn(r.Context()); x.metered == nil || x.admitMetered(w, r) {
		x.forward(w, r)
	}
}

// RequiresKnownKey is true before a model server, which has no customers' keys.
func (a admitted) RequiresKnownKey() bool {
	return a.proxy.meter != nil && !a.proxy.meter.AllowUnknownKeys
}

// Unbilled counts a request that stays unbilled. A meter offers more units than most policies have.
func (a admitted) Unbilled(cause finishes.Cause) {
	if a.proxy.meter == nil || cause != finishes.UnknownUnit {
		a.proxy.metrics.unbilled[cause].Inc()
	}
}

// report is what the app's answer says about the bill.
type report struct {
	// status is 502 until the app answers.
	status   int
	replayed bool
	// held says that the app will finish the request with its ticket.
	held bool
	// cost holds the lines of Weir-Cost.
	cost []string
	// callerPays says that the status has no effect on the bill.
	callerPays bool
}

// readHead takes the head of the app's answer, and removes the headers that are meant for the proxy.
func (x *exchange) readHead(res *http.Response) {
	r := &x.report
	r.status = res.StatusCode
	r.replayed = httpfields.Replayed(res.Header)
	r.callerPays = x.callerLeft()
	if res.StatusCode == http.StatusOK && httpfields.IsGRPC(res.Header) {
		r.status = cmp.Or(httpfields.GRPCStatus(res.Header), r.status)
	}

	asked := strings.EqualFold(res.Header.Get(holdHeader), "true")
	r.held = asked && x.ticket != "" && !r.replayed && r.status < http.StatusBadRequest
	delete(res.Header, holdHeader)
	r.takeCost(res.Header)

	if r.held {
		x.request.HandOver()
	}
}

// readEnd takes the end of a body. A gRPC call that has delivered no message counts by the code in its trailer.
func (x *exchange) readEnd(res *http.Response, delivered bool) {
	r := &x.report
	r.takeCost(res.Trailer)

	if !delivered && r.status == http.StatusOK && httpfields.IsGRPC(res.Header) {
		r.status = cmp.Or(httpfields.GRPCStatus(res.Trailer), httpfields.GRPCStatus(res.Header), http.StatusBadGateway)
		r.callerPays = x.callerLeft()
	}
}

func (r *report) takeCost(h http.Header) {
	if lines := h[costHeader]; len(lines) > 0 {
		r.cost = lines
	}
	delete(h, costHeader)
}

// finish tells the client how the request was answered. The message leaves with the release
// of the request's slots, if that is still to come. Later calls do nothing.
func (x *exchange) finish(ctx context.Context) {
	if x.request == nil || x.finished {
		return
	}
	x.finished = true

	r := &x.report
	answer := client.Answer{Status: r.status, Replayed: r.replayed, BillErrors: x.proxy.config.BillErrors, Cost: x.reportedCost(ctx)}
	failed := r.status >= http.StatusBadRequest
	if r.callerPays || (failed && httpfields.TimedOut(x.header, x.began)) {
		answer.Status = 0
		if failed { // without the status, the node would lower the rate limits
			x.dropCostsBelowEstimates(&answer.Cost)
		}
	}

	if x.metered != nil {
		x.settleMetered(answer)
		return
	}
	x.request.Answered(answer)
}

func (x *exchange) dropCostsBelowEstimates(cost *client.Correction) {
	if cost.Plain != nil && *cost.Plain == 0 {
		cost.Plain = nil
	}
	for unit, used := range cost.Units {
		for name, estimate := range x.proxy.config.Estimates {
			if strings.EqualFold(name, unit) && used < estimate {
				delete(cost.Units, unit)
			}
		}
	}
}

func (x *exchange) reportedCost(ctx context.Context) client.Correction {
	if len(x.report.cost) == 0 {
		return client.Correction{}
	}

	text := strings.Join(x.report.cost, ",")
	cost, err := parseCost(text)
	if x.report.held {
		err = fmt.Errorf("it cannot be combined with %s; send the cost with the ticket", holdHeader)
	}
	if err != nil {
		x.proxy.metrics.invalidCosts.Inc()
		x.proxy.metrics.unbilled[finishes.Invalid].Inc()
		x.proxy.log.Warn(ctx, "the app's Weir-Cost is invalid, so the estimate stays charged; write 5, or tokens=1200, or both with a comma",
			"value", fmt.Sprintf("%.100s", text), "error", err)
		return client.Correction{}
	}
	return cost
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
