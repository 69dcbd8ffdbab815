package export_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/trace/export"
)

func TestNoSpanHasARequestsQuery(t *testing.T) {
	const target = "/v1/forward-auth/a%2Fb?api_key=sk_live_123"

	for name, wrap := range map[string]func(export.Traces, http.Handler) http.Handler{
		"a node": export.Traces.Handler, "weir proxy": export.Traces.Proxy,
	} {
		t.Run(name, func(t *testing.T) {
			batches := make(chan []byte, 1)
			collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				batch, _ := io.ReadAll(r.Body)
				batches <- batch
			}))
			defer collector.Close()
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
			traces := export.Start(t.Context(), "us-east", "n1")

			var served string
			handler := wrap(traces, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { served = r.URL.String() }))
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, nil))
			traces.Stop()

			assert.Equal(t, target, served)
			require.Len(t, batches, 1)
			batch := string(<-batches)
			assert.Contains(t, batch, "/v1/forward-auth/a/b")
			assert.NotContains(t, batch, "sk_live_123")
		})
	}
}
