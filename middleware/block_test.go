package middleware_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/middleware"
)

// blockedOnce denies its first check with a block that is about to end.
type blockedOnce struct {
	middleware.Node
	checks int
}

func (n *blockedOnce) Check(context.Context, *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	if n.checks++; n.checks > 1 {
		return &weirv1.CheckResponse{Allowed: new(true)}, nil
	}
	return &weirv1.CheckResponse{Allowed: new(false), RetryAfterMs: 1, Blocked: &weirv1.Blocked{Attribute: "customer"}}, nil
}

func TestAcquireDoesNotWaitForTheEndOfABlock(t *testing.T) {
	_, err := middleware.New(middleware.Config{Node: &blockedOnce{}}).Acquire(t.Context(), map[string]string{"customer": "acme"}, middleware.Cost{}, time.Hour)
	require.EqualError(t, err, "denied by a block: This client is blocked for another 1 s.")
}
