package servers

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/test/harness"
)

func TestABreakdownAddsUpAfterANodeIsKilled(t *testing.T) {
	c := startBilledCluster(t, "closed")
	apply := c.Command(t.Context(), "policy", "apply", "-f", "-")
	apply.Stdin = strings.NewReader(`policies:
  - { id: calls, key: customer, algorithm: quota, limit: 100000000, period: lifetime, onStoreFailure: closed, breakdown: [route, apiKey] }`)
	require.NoError(t, harness.Run(apply, io.Discard))
	require.NoError(t, harness.Run(c.Command(t.Context(), "customer", "set", "acme"), io.Discard))
	const key = "key-of-acme"
	require.NoError(t, harness.Run(c.Command(t.Context(), "customer", "key", "add", "acme", "--api-key", key), io.Discard))
	name := c.awaitOutput("customer show acme", `sha256:\w+`)[0]

	node, _ := c.region("us", "--report-interval", "1s")
	limiter := weirv1connect.NewLimiterServiceClient(http.DefaultClient, node.URL)
	of := func(route string) map[string]string {
		return map[string]string{"apiKey": headers.HashAPIKey(key), "route": route}
	}
	use := func(route string, cost int64) (receipt string) {
		c.await(func(collect *assert.CollectT) {
			a, err := limiter.Check(t.Context(), &weirv1.CheckRequest{Attributes: of(route), Cost: &cost})
			require.NoError(t, err)
			require.True(collect, a.GetAllowed())
			receipt = a.GetReceipt()
		})
		return receipt
	}
	awaitRows := func(rows ...string) {
		t.Helper()
		c.awaitOutput("usage show acme --breakdown", "PERIOD +USED.*\nlifetime +"+strings.Join(rows, "\nlifetime +")+"\n$")
	}
	row := func(used, route string) string { return used + " +" + regexp.QuoteMeta(route) + " +" + name }

	use("GET /orders/ZGVQvve-I5onQWNP_LOtBQ", 5)
	use("GET /orders/2?token=x", 5)
	refunded := use("POST /exports", 100)
	_, err := limiter.Settle(t.Context(), &weirv1.SettleRequest{Attributes: of("POST /exports"), Estimate: 100, Cost: 40, Receipt: refunded})
	require.NoError(t, err)
	reported := []string{row("40", "POST /exports"), row("10", "GET /orders/{id}")}
	awaitRows(reported...)

	c.awaitOutput("usage show acme --by apiKey", "PERIOD +USED +APIKEY\nlifetime +50 +"+name+"\n$")
	require.ErrorContains(t, harness.Run(c.Command(t.Context(), "usage", "show", "acme", "--by", "apikey"), io.Discard), "use one of apiKey, route")

	// Without a coordinator, the node dies with its sums. Redis keeps the usage.
	c.coordinator.Stop()
	use("GET /lost", 7)
	_, err = limiter.Refund(t.Context(), &weirv1.RefundRequest{Attributes: of("POST /exports"), Cost: new(int64(40)), Receipt: refunded})
	require.NoError(t, err)
	node.Kill()
	for _, s := range []*harness.Server{c.coordinator, node} {
		require.NoError(t, s.Start())
		require.NoError(t, s.AwaitReady(t.Context()))
	}

	use("GET /orders/anna.schmidt", 1)
	awaitRows(reported[0], row("11", "GET /orders/{id}"), `-33 +\(remainder\)`)
	c.awaitOutput("usage export calls --breakdown", "by.route,by.apiKey\n.*,values,40,false,POST /exports,"+name+"\n.*,11,.*\n.*,remainder,-33,false,,\n")

	// A node that stops reports what it has, and a purge keeps only the usage.
	use("GET /last", 2)
	node.Stop()
	c.awaitOutput("usage show acme --breakdown --daily", `lifetime +\d{4}-\d\d-\d\d +2 +GET /last`)
	c.awaitOutput("customer delete acme --purge", "never becomes final")
	c.awaitOutput("usage show calls customer=acme --breakdown", `note: no breakdown.*\nPERIOD +USED\nlifetime +20 +\(remainder\)\n$`)
}
