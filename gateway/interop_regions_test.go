//go:build interop

package gateway_test

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/test/testenv/multiregion"
)

// A page of 15 exceeds a region's third of 20, and Envoy's default timeout of 20 ms is too short to borrow.
func TestInteropEnvoyPassesANewCustomersPage(t *testing.T) {
	// Nothing refills during the test, so the balance is exact.
	regions := multiregion.Start(t, `{ id: pages, match: { plan: free }, key: route, limit: 20/day, onStoreFailure: local }`)
	before, after, found := strings.Cut(shipped(t, "envoy.yaml"), "timeout: 2s\n")
	require.True(t, found, "the filter's timeout")
	envoy := startEnvoy(t, patient.Replace(before+"\n"+after), regions[0].GRPC, newEchoApp(t))
	decidedBy := func(source string) float64 {
		n, err := regions[0].Metric(t.Context(), fmt.Sprintf("weir_check_seconds_count{region=%q,source=%q}", regions[0].Region, source))
		require.NoError(t, err)
		return n
	}

	// On a busy machine a page can prove nothing: Envoy fails open, Redis misses the deadline,
	// or the page is so slow that borrowed tokens arrive. Another customer then tries.
	for customer := range 300 {
		path, failures, overdrafts := fmt.Sprint("/customer", customer), decidedBy("failure-mode"), decidedBy("overdraft")
		statuses, checked := envoy.loadPage(t, path, 15)
		if checked < 15 || decidedBy("failure-mode") > failures {
			time.Sleep(200 * time.Millisecond)
			continue
		}
		require.Equal(t, slices.Repeat([]int{200}, 15), statuses)
		if decidedBy("overdraft") == overdrafts {
			continue
		}
		look := &weirv1.CheckRequest{Attributes: map[string]string{"plan": "free", "route": "GET " + path}, Look: true}
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			for _, r := range regions {
				res, err := r.Check(t.Context(), look)
				require.NoError(c, err)
				assert.EqualValues(c, 5, res.GetDecisions()[0].GetRemaining(), r.Name)
			}
		}, 30*time.Second, 100*time.Millisecond, "the page is charged once")
		return
	}
	t.Fatal("no page was answered in time and with an overdraft")
}

// loadPage sends requests 2 ms apart without waiting for replies. It counts as checked those that Weir answered.
func (p proxy) loadPage(t *testing.T, path string, requests int) (statuses []int, checked int) {
	t.Helper()
	conns := make([]net.Conn, requests)
	for i := range conns {
		conns[i] = p.dial(t)
		fmt.Fprintf(conns[i], "GET %s HTTP/1.1\r\nHost: example\r\n\r\n", path)
		time.Sleep(2 * time.Millisecond)
	}
	for _, c := range conns {
		r := readReply(bufio.NewReader(c))
		require.NoError(t, c.Close())
		statuses = append(statuses, r.status)
		if r.header.Get("RateLimit") != "" {
			checked++
		}
	}
	return statuses, checked
}
