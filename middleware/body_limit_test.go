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

func TestMaxBytesReaderClosesTheConnection(t *testing.T) {
	const limit = 10
	answer := func(status int) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(status)
		}
	}
	mux := http.NewServeMux()
	mux.Handle("/copy/400", http.MaxBytesHandler(answer(400), limit))
	mux.Handle("/copy/413", http.MaxBytesHandler(answer(413), limit))
	mux.HandleFunc("/unread", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	mux.HandleFunc("/in-place", func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, limit)
		answer(200)(w, r)
	})

	n := patientNode{nodeWith(t, `policies: [{ id: all, key: [ip], limit: 1000/day, onStoreFailure: local }]`)}
	plan := middleware.New(middleware.Config{Node: n, Corrections: true}).HTTP(mux)
	cors, err := middleware.AllowOrigins(mux, "*")
	require.NoError(t, err)

	for name, h := range map[string]http.Handler{
		"no middleware":   mux,
		"one stage":       plan,
		"two stages":      middleware.New(middleware.Config{Node: n, Stage: middleware.StageAddress}).HTTP(plan),
		"allowed origins": cors,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // net/http lingers before it closes a connection
			server := httptest.NewServer(h)
			defer server.Close()
			closes := func(path string, size int) bool {
				r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+path, strings.NewReader(strings.Repeat("x", size)))
				require.NoError(t, err)
				r.Header.Set("Origin", "https://app.example")

				res, err := server.Client().Do(r)
				require.NoError(t, err)
				defer res.Body.Close()
				return res.Close
			}

			for _, path := range []string{"/in-place", "/copy/400", "/copy/413"} {
				assert.True(t, closes(path, 10*limit), path)
			}
			for _, path := range []string{"/in-place", "/copy/400", "/unread"} {
				assert.False(t, closes(path, limit), path)
			}
		})
	}
}
