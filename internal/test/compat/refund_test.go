//go:build compat

package compat

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/middleware"
)

// A Refund without a cost returns a check of cost 1 and no other, whichever version has issued the receipt.
func TestRefundsWithoutACostSurviveAnUpgrade(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	control, old := c.startRegion(t, released)
	c.admin(t, released, control, "policy apply -f "+policyFile(t, tokenQuota))
	node := c.node(t, current, "us-2", control)
	awaitRevision(t, 2, old, node)

	for _, issuer := range []*server{old, node} {
		acme := customer("monthly", "acme")
		tokens := map[string]int64{"tokens": 20}
		receipt := receiptOf(t, issuer, &weirv1.CheckRequest{Attributes: acme, Cost: new(int64(3)), Costs: tokens})
		_, err := node.Refund(t.Context(), &weirv1.RefundRequest{Attributes: acme, Receipt: receipt})
		require.ErrorContains(t, err, "cost: is missing")
		refund, err := node.Refund(t.Context(), &weirv1.RefundRequest{Attributes: acme, Receipt: receipt, Cost: new(int64(3)), Costs: tokens})
		require.NoError(t, err)
		assert.Equal(t, map[string]int64{"monthly": 3, "tokens": 20}, refunded(refund))

		receipt = receiptOf(t, issuer, &weirv1.CheckRequest{Attributes: acme})
		out, err := exec.CommandContext(t.Context(), current, "refund", "policy=monthly", "customer=acme", "--receipt", receipt, "--server", node.URL).CombinedOutput()
		require.NoError(t, err, "%s", out)
		assert.Regexp(t, "monthly +refunded 1", string(out))
		assert.NotContains(t, string(out), "warning")
	}
}

// patientNode ignores the middleware's timeout, which a busy machine could exceed.
type patientNode struct {
	weirv1connect.LimiterServiceClient
}

func (n patientNode) Check(ctx context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	return n.LimiterServiceClient.Check(context.WithoutCancel(ctx), r)
}

// A released node does not know quotas_only. It must refuse the refund, and never refill a rate limit.
func TestARefundOfQuotasRefillsNoRateLimit(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	control, old := c.startRegion(t, released)
	c.admin(t, released, control, "policy apply -f "+policyFile(t, `
- { id: pace, match: { policy: app }, key: customer, limit: 10/day, scope: regional, onStoreFailure: closed }
- { id: bill, match: { policy: app }, key: customer, algorithm: quota, limit: 10, period: lifetime, onStoreFailure: closed }`))
	node := c.node(t, current, "us-2", control)
	awaitRevision(t, 2, old, node)

	for name, row := range map[string]struct {
		node    *server
		left    int64
		printed string
	}{
		"released": {old, 8, `unknown field "quotasOnly"`},
		"current":  {node, 10, "bill +refunded 1"},
	} {
		t.Run(name, func(t *testing.T) {
			attributes := customer("app", name)
			failing := middleware.New(middleware.Config{
				Node:     patientNode{row.node.LimiterServiceClient}, // in protobuf
				Identify: func(context.Context) map[string]string { return attributes },
				Refund:   func(*http.Request, int) middleware.Portion { return middleware.RefundQuotas },
			}).HTTP(http.NotFoundHandler())
			failing.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))

			receipt := receiptOf(t, row.node, &weirv1.CheckRequest{Attributes: attributes})
			out, _ := exec.CommandContext(t.Context(), current, "refund", "policy=app", "customer="+name,
				"--quotas-only", "--receipt", receipt, "--server", row.node.URL).CombinedOutput()
			assert.Regexp(t, row.printed, string(out))

			look, err := row.node.Check(t.Context(), &weirv1.CheckRequest{Attributes: attributes, Look: true})
			require.NoError(t, err)
			left := map[string]int64{}
			for _, d := range look.GetDecisions() {
				left[d.GetPolicy()] = d.GetRemaining()
			}
			assert.Equal(t, map[string]int64{"pace": 8, "bill": row.left}, left)
		})
	}
}

const tokenQuota = `
- { id: tokens, match: { policy: monthly }, key: customer, algorithm: quota, unit: tokens, limit: 1000, period: lifetime, onStoreFailure: closed }`

func receiptOf(t *testing.T, node *server, check *weirv1.CheckRequest) string {
	t.Helper()
	answer, err := node.Check(t.Context(), check)
	require.NoError(t, err)
	require.NotEmpty(t, answer.GetReceipt(), "%v", answer)
	return answer.GetReceipt()
}

// refunded returns the amounts by policy.
func refunded(refund *weirv1.RefundResponse) map[string]int64 {
	amounts := map[string]int64{}
	for _, c := range refund.GetCorrections() {
		amounts[c.GetPolicy()] = c.GetRefunded()
	}
	return amounts
}
