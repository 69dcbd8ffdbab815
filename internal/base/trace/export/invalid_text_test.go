package export_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/trace/export"
)

func TestAByteThatIsNotUTF8CostsNoSpan(t *testing.T) {
	const invalid = "a\xffb"
	// handler stands for the spans of a check, which can have a request's text too.
	handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		span := trace.SpanFromContext(r.Context())
		span.SetAttributes(attribute.String("text", r.UserAgent()))
		span.SetStatus(codes.Error, r.UserAgent())
	})

	for _, protocol := range []string{"http/protobuf", "grpc"} {
		for name, spoil := range map[string]func(*http.Request){
			"X-Forwarded-For": func(r *http.Request) { r.Header.Set("X-Forwarded-For", invalid) },
			"User-Agent":      func(r *http.Request) { r.Header.Set("User-Agent", invalid) },
			"the path":        func(r *http.Request) { r.URL.Path = "/v1/forward-auth/" + invalid },
			"the procedure":   func(r *http.Request) { r.URL.Path = "/weir.v1.LimiterService/" + invalid },
		} {
			t.Run(protocol+" "+name, func(t *testing.T) {
				got := &sink{}
				web := httptest.NewServer(got)
				defer web.Close()
				endpoint := web.URL
				if protocol == "grpc" {
					s := grpc.NewServer()
					collector.RegisterTraceServiceServer(s, got)
					endpoint = "http://" + serve(t, s)
				}
				t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint)
				t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
				traces := export.Start(t.Context(), "us-east", "n1")

				for i := range 21 {
					r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, weirv1.LimiterService_Check_FullMethodName, nil)
					if i == 10 {
						spoil(r)
					}
					traces.Handler(handler).ServeHTTP(httptest.NewRecorder(), r)
				}
				traces.Stop()

				got.mu.Lock()
				defer got.mu.Unlock()
				assert.Len(t, got.spans, 21)
			})
		}
	}
}
