package middleware_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/middleware"
)

func TestTheApplicationsOwnCORSHeadersAreMerged(t *testing.T) {
	const origin = "https://app.example"
	for name, respond := range map[string]func(http.ResponseWriter){
		"nothing": func(http.ResponseWriter) {},
		"status":  func(w http.ResponseWriter) { w.WriteHeader(http.StatusCreated) },
		"bytes":   func(w http.ResponseWriter) { _, _ = w.Write([]byte("[]")) },
		"string":  func(w http.ResponseWriter) { _, _ = io.WriteString(w, "[]") },
		"copy":    func(w http.ResponseWriter) { _, _ = io.CopyN(w, strings.NewReader("[]"), 2) },
		"flush":   func(w http.ResponseWriter) { _ = http.NewResponseController(w).Flush() },
	} {
		t.Run(name, func(t *testing.T) {
			handler, err := middleware.AllowOrigins(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				assert.Implements(t, (*http.Hijacker)(nil), w, "WebSockets need it")
				w.Header().Add("Access-Control-Allow-Origin", origin)
				w.Header().Add("Access-Control-Allow-Credentials", "true")
				w.Header().Set("Access-Control-Expose-Headers", "X-Total")
				w.Header().Set("Vary", "Cookie")
				respond(w)
			}), origin)
			require.NoError(t, err)
			server := httptest.NewServer(handler)
			defer server.Close()
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
			require.NoError(t, err)
			request.Header.Set("Origin", origin)
			response, err := server.Client().Do(request)
			require.NoError(t, err)
			defer response.Body.Close()

			h := response.Header
			assert.Equal(t, []string{origin}, h["Access-Control-Allow-Origin"])
			assert.Equal(t, []string{"true"}, h["Access-Control-Allow-Credentials"])
			assert.Equal(t, []string{"Cookie", "Origin"}, h["Vary"])
			assert.Contains(t, strings.Join(h["Access-Control-Expose-Headers"], ", "), "X-Total, Retry-After, RateLimit")
		})
	}
}
