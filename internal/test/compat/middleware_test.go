//go:build compat

package compat

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/middleware"
)

// slotNode admits every check with a concurrency slot.
type slotNode struct{ released atomic.Bool }

func (*slotNode) Check(_ context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	return &weirv1.CheckResponse{
		Allowed: new(true), Holder: r.GetHolder(),
		Headers: []*weirv1.Header{{Name: "RateLimit", Value: `"slot";r=0;t=0`}},
	}, nil
}

func (n *slotNode) Release(context.Context, *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error) {
	n.released.Store(true)
	return &weirv1.ReleaseResponse{}, nil
}

// accessLog is the writer of an application's own middleware.
type accessLog struct {
	http.ResponseWriter
	user string
}

func TestGoServicesOfEarlierReleases(t *testing.T) {
	t.Run("0.7.0 asserts the writer of outer middleware", func(t *testing.T) {
		limited := middleware.New(middleware.Config{Node: &slotNode{}}).HTTP(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if entry, ok := w.(*accessLog); ok {
				entry.user = "anna"
			}
		}))

		serveOneRequest(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			entry := &accessLog{ResponseWriter: w}
			limited.ServeHTTP(entry, r)
			assert.Equal(t, "anna", entry.user)
		}))
	})

	t.Run("0.8.0 holds no slot after its response", func(t *testing.T) {
		node := &slotNode{}
		serveOneRequest(t, middleware.New(middleware.Config{Node: node}).HTTP(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "2")
			_, _ = io.WriteString(w, "ok")
			assert.Eventually(t, node.released.Load, time.Minute, time.Millisecond)
		})))
	})
}

func serveOneRequest(t *testing.T, h http.Handler) {
	t.Helper()
	s := httptest.NewServer(h)
	defer s.Close()

	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL, nil)
	require.NoError(t, err)
	res, err := s.Client().Do(r)
	require.NoError(t, err)
	defer res.Body.Close()
	assert.Equal(t, http.StatusOK, res.StatusCode)
}
