// Package inbound records spans for the requests that a node serves. It links no exporter.
package inbound

import (
	"cmp"
	"net/http"
	"strings"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/weirhq/weir/internal/base/trace"
)

// Handler records a span for each API request, continuing the caller's trace.
func Handler(next http.Handler, provider oteltrace.TracerProvider) http.Handler {
	return otelhttp.NewHandler(next, "",
		otelhttp.WithTracerProvider(provider), otelhttp.WithPropagators(propagation.TraceContext{}),
		otelhttp.WithMeterProvider(noop.NewMeterProvider()), // the global one may be a service's
		otelhttp.WithFilter(func(r *http.Request) bool { return Traced(r.URL.Path) }),
		otelhttp.WithSpanNameFormatter(func(_ string, r *http.Request) string {
			if method, ok := trace.Procedure(r.URL.Path); ok {
				return method
			}
			return cmp.Or(r.Pattern, r.Method) // a forward-auth path holds attributes
		}),
	)
}

// Traced leaves out probes, polls by coordinators, and CheckStream, whose one trace
// would grow for as long as the connection lasts.
func Traced(path string) bool {
	api := strings.HasPrefix(path, "/weir.") || strings.HasPrefix(path, "/envoy.") || strings.HasPrefix(path, "/v1/")
	return api && !strings.HasSuffix(path, "/CheckStream") && !strings.HasPrefix(path, "/weir.v1.MonitorService/")
}
