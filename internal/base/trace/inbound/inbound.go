// Package inbound records spans for the requests that a server answers. It links no exporter.
package inbound

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/weirhq/weir/internal/base/trace"
)

// Handler records a span for each API request, continuing the caller's trace.
func Handler(next http.Handler, provider oteltrace.TracerProvider) http.Handler {
	return record(next, provider,
		otelhttp.WithFilter(func(r *http.Request) bool { return Traced(r.URL.Path) }),
		otelhttp.WithSpanNameFormatter(func(_ string, r *http.Request) string {
			if method, ok := trace.Procedure(r.URL.Path); ok {
				return method
			}
			return cmp.Or(r.Pattern, r.Method) // a forward-auth path holds attributes
		}),
	)
}

// Proxy records a span for every request, whatever its path, continuing the caller's trace.
func Proxy(next http.Handler, provider oteltrace.TracerProvider) http.Handler {
	return record(next, provider, otelhttp.WithSpanNameFormatter(func(_ string, r *http.Request) string { return r.Method }))
}

type urlKey struct{}

// record hides a request's query from otelhttp, which would export it. It may hold an API key or other attributes.
func record(next http.Handler, provider oteltrace.TracerProvider, options ...otelhttp.Option) http.Handler {
	withQuery := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL, _ = r.Context().Value(urlKey{}).(*url.URL) // in place, since otelhttp reads the pattern from this request
		next.ServeHTTP(w, r)
	})
	traced := otelhttp.NewHandler(withQuery, "", append(options,
		otelhttp.WithTracerProvider(provider), otelhttp.WithPropagators(propagation.TraceContext{}),
		otelhttp.WithMeterProvider(noop.NewMeterProvider()), // the global one may be a service's
	)...)

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hidden := r.WithContext(context.WithValue(r.Context(), urlKey{}, r.URL))
		hidden.URL = &url.URL{Path: r.URL.Path}
		traced.ServeHTTP(w, hidden)
	})
}

// Traced leaves out probes, polls by coordinators, and CheckStream, whose one trace
// would grow for as long as the connection lasts.
func Traced(path string) bool {
	api := strings.HasPrefix(path, "/weir.") || strings.HasPrefix(path, "/envoy.") || strings.HasPrefix(path, "/v1/")
	return api && !strings.HasSuffix(path, "/CheckStream") && !strings.HasPrefix(path, "/weir.v1.MonitorService/")
}
