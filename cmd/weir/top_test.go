package main

import (
	"context"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/app/dev"
	"github.com/weirhq/weir/internal/test/testenv"
)

func TestTopSumsAllNodes(t *testing.T) {
	dev := &dev.Config{Port: testenv.Port(t), Out: io.Discard}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { assert.NoError(t, dev.Run(t.Context())) })
	on := func(server int, args ...string) (stdout, rest string) {
		return typed(t, append(args, fmt.Sprintf("--server=http://127.0.0.1:%d", dev.Port+server)))
	}

	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var checks sync.WaitGroup
		defer checks.Wait()
		for node := 1; node <= 3; node++ {
			checks.Go(func() {
				time.Sleep(500 * time.Millisecond) // into the sample
				on(node, "check", "plan=pro", "customer=acme", "--cost=51")
				on(node, "check", "plan=free", "apiKey=ak_1", "--cost=0")
			})
		}
		out, rest := on(0, "top", "--seconds=2")
		assert.Regexp(c, `^MOST DENIED +POLICIES +CHECKS +DENIED +IN SHADOW\ncustomer=acme +api-pro.* +3 +3 +0\n\nBUSIEST`, out)
		assert.Regexp(c, `apiKey=sha256:\w{16} +api-free +3 +0`, out)
		assert.Empty(c, rest)
	}, time.Minute, 200*time.Millisecond)

	_, rest := on(1, "top", "--all")
	assert.Contains(t, rest, "is not a coordinator")
}

// instantTop answers at once, with one check for each second that it was to count.
type instantTop struct {
	weirv1connect.UnimplementedLimiterServiceHandler
}

func (instantTop) Top(_ context.Context, r *weirv1.TopRequest) (*weirv1.TopResponse, error) {
	return &weirv1.TopResponse{Requests: []*weirv1.HotKey{{Key: "seconds", Count: int64(r.GetSeconds())}}}, nil
}

func TestTopCountsForTheNearestTimeThatItCan(t *testing.T) {
	_, handler := weirv1connect.NewLimiterServiceHandler(instantTop{})
	node := httptest.NewServer(handler)
	defer node.Close()
	for asked, counted := range map[string]string{"60": "10", "0": "1"} {
		var out, warnings strings.Builder
		require.Zero(t, newCLI(nil, &out, &warnings).run(t.Context(), []string{"top", "--seconds", asked, "--server", node.URL}), warnings.String())
		assert.Regexp(t, `\n`+counted+` +seconds\n`, out.String())
		assert.Contains(t, warnings.String(), "counting for "+counted+" s instead of "+asked)
	}
}
