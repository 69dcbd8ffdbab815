package app

import (
	"errors"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/rpc/serve"
)

func newRegistry() *prometheus.Registry {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectors.NewBuildInfoCollector())
	promauto.With(reg).NewCounterFunc(prometheus.CounterOpts{
		Name: "weir_panics_total", Help: "Panics that this process recovered from. Each is a bug, and the log has its stack.",
	}, func() float64 { return float64(background.Panics()) })
	promauto.With(reg).NewCounterFunc(prometheus.CounterOpts{
		Name: "weir_large_requests_refused_total", Help: "HTTP and gRPC requests refused because too many bytes were in flight.",
	}, func() float64 { return float64(serve.Refused()) })
	return reg
}

// handleOps serves what operators and their tools ask for.
func handleOps(mux *http.ServeMux, reg *prometheus.Registry, ready func() error) {
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "weir_ready", Help: "1 while /readyz succeeds, otherwise 0. The body of /readyz gives the cause.",
	}, func() float64 {
		if ready() != nil {
			return 0
		}
		return 1
	})
	mux.Handle("GET /metrics", promhttp.HandlerFor(reg, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /livez", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := ready(); err != nil {
			if errors.Is(err, errNoPoliciesYet) {
				w.Header().Set(noPoliciesHeader, "true")
			}
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
}
