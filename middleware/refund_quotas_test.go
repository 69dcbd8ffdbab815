package middleware_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/middleware"
)

func TestRefundQuotasLeavesRateLimitsCharged(t *testing.T) {
	node := nodeWith(t, `policies:
  - { id: pace, key: user, limit: 3/day, onStoreFailure: local }
  - { id: bill, key: user, algorithm: quota, period: lifetime, limit: 100, onStoreFailure: closed }`)

	for name, stage := range map[string]middleware.Stage{"one check": "", "second stage": middleware.StagePlan} {
		t.Run(name, func(t *testing.T) {
			l := middleware.New(middleware.Config{
				Node:        node,
				Corrections: true,
				Stage:       stage,
				Identify:    func(context.Context) map[string]string { return map[string]string{"user": name} },
				Refund: func(_ *http.Request, status int) middleware.Portion {
					return map[int]middleware.Portion{404: middleware.RefundQuotas}[status]
				},
			})
			get(l.HTTP(http.NotFoundHandler()), "/")

			var ended context.Context
			get(l.HTTP(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { ended = r.Context() })), "/") //nolint:fatcontext // a refund after the response
			require.ErrorContains(t, middleware.RefundPortion(ended, 9), "is unknown")
			require.NoError(t, middleware.RefundPortion(ended, middleware.RefundQuotas))
			require.ErrorContains(t, middleware.RefundPortion(ended, middleware.RefundQuotas), "already")

			assert.Regexp(t, `"pace";r=0;.*"bill";r=99\b`, get(l.HTTP(ok), "/").Header().Get("RateLimit"))
			assert.Equal(t, http.StatusTooManyRequests, get(l.HTTP(ok), "/").Code)
		})
	}
}
