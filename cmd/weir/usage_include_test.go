package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// An older coordinator refuses an unknown field only in JSON.
func TestIncludeSendsPlannedAsJSON(t *testing.T) {
	for flag, want := range map[string]string{"--planned": "application/json", "--keep": "application/proto"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			assert.Equal(t, want, r.Header.Get("Content-Type"), flag)
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadRequest)
			_, _ = w.Write([]byte(`{"code":"invalid_argument","message":"unknown field"}`))
		}))
		t.Cleanup(server.Close)

		var out strings.Builder
		assert.NotZero(t, newCLI(nil, &out, &out).run(t.Context(), []string{"usage", "include", "calls", flag, "--server", server.URL}))
		assert.Contains(t, out.String(), "unknown field")
	}
}
