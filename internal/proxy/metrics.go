package proxy

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/weirhq/weir/internal/rpc/client/finishes"
	"github.com/weirhq/weir/middleware"
)

type metrics struct {
	requests     map[outcome]prometheus.Counter
	unbilled     map[finishes.Cause]prometheus.Counter
	invalidCosts prometheus.Counter
}

func newMetrics(reg prometheus.Registerer, limiter *middleware.Limiter, inFlight *atomic.Int64) *metrics {
	with := promauto.With(reg)
	with.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "weir_proxy_requests_in_flight", Help: "Requests, streams and sockets that weir proxy has open.",
	}, func() float64 { return float64(inFlight.Load()) })
	with.NewCounterFunc(prometheus.CounterOpts{
		Name: "weir_proxy_undecided_checks_total",
		Help: "Checks of weir proxy that no node decided. Their requests passed without a limit, unless --fail-closed lists the route.",
	}, func() float64 {
		stats := limiter.Stats()
		return float64(stats.Shed + stats.Failed)
	})
	with.NewCounterFunc(prometheus.CounterOpts{
		Name: "weir_proxy_lost_corrections_total",
		Help: "Refunds, reported costs and releases that no node took. The estimate stayed charged, or the slot stayed taken until its lease ended.",
	}, func() float64 { return float64(limiter.Stats().Lost) })

	m := &metrics{
		requests: map[outcome]prometheus.Counter{},
		unbilled: map[finishes.Cause]prometheus.Counter{},
		invalidCosts: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_proxy_invalid_costs_total", Help: "Responses whose Weir-Cost could not be read. The estimate stayed charged.",
		}),
	}

	requests := with.NewCounterVec(prometheus.CounterOpts{
		Name: "weir_proxy_requests_total",
		Help: "Requests that weir proxy has finished: served, app_error (the app's 5xx), no_answer (502), " +
			"abandoned (the caller left before the answer), or not_forwarded (denials, invalid requests and preflights).",
	}, []string{"outcome"})
	for _, o := range []outcome{served, appError, noAnswer, abandoned, notForwarded} {
		m.requests[o] = requests.WithLabelValues(string(o))
	}

	unbilled := with.NewCounterVec(prometheus.CounterOpts{
		Name: "weir_proxy_unbilled_requests_total",
		Help: "Requests that weir proxy served, and that may be missing from a bill in whole or in part. The runbook explains each cause.",
	}, []string{"cause"})
	for _, cause := range finishes.Causes {
		m.unbilled[cause] = unbilled.WithLabelValues(string(cause))
	}
	return m
}
