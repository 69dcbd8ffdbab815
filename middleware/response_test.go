package middleware_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/middleware"
)

func TestAPolicysDenial(t *testing.T) {
	l := middleware.New(middleware.Config{
		Node: nodeWith(t, `policies: [{ id: plan, limit: 1/day, onStoreFailure: local, denial: { message: Pay 5 €., url: "https://example.com", status: 402 } }]`),
		Render: func(w http.ResponseWriter, _ *http.Request, p headers.Problem) {
			http.Error(w, p.Detail+" "+p.URL, p.Status)
		},
	})
	get(l.HTTP(ok), "/")
	w := get(l.HTTP(ok), "/")
	assert.Equal(t, 402, w.Code)
	assert.Equal(t, "Pay 5 €. https://example.com\n", w.Body.String())
	assert.NotEmpty(t, w.Header().Get("Retry-After"))
	w = get(l.HTTP(ok), "/?connect=v1")
	assert.Regexp(t, `"resource_exhausted","message":"Pay 5 €.".*google.rpc.Help`, w.Body.String())

	s := grpc.NewServer(grpc.UnaryInterceptor(l.Unary))
	healthv1.RegisterHealthServer(s, health.NewServer())
	listener := httptest.NewUnstartedServer(nil).Listener
	go func() { _ = s.Serve(listener) }()
	defer s.Stop()
	c, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer c.Close()
	var trailer metadata.MD
	_, err = healthv1.NewHealthClient(c).Check(t.Context(), &healthv1.HealthCheckRequest{}, grpc.Trailer(&trailer))
	require.ErrorContains(t, err, "ResourceExhausted desc = Pay 5 €.")
	help, _ := status.Convert(err).Details()[1].(*errdetails.Help)
	assert.Equal(t, "https://example.com", help.GetLinks()[0].GetUrl())
	assert.Equal(t, []string{"-1"}, trailer.Get("grpc-retry-pushback-ms"))
}

func TestRefundByStatus(t *testing.T) {
	answer := func(handle func(w http.ResponseWriter, hangUp func())) func(*middleware.Limiter) {
		return func(l *middleware.Limiter) {
			ctx, hangUp := context.WithCancel(t.Context())
			defer hangUp()
			defer func() { _ = recover() }()
			get(l.HTTP(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { handle(w, hangUp) })), "/", func(r *http.Request) { *r = *r.WithContext(ctx) })
		}
	}
	call := func(code codes.Code) func(*middleware.Limiter) {
		return func(l *middleware.Limiter) {
			_, _ = l.Unary(t.Context(), nil, &grpc.UnaryServerInfo{}, func(context.Context, any) (any, error) { return nil, status.Error(code, "") })
		}
	}
	const (
		refunded = `"calls";r=9;.*"bill";r=99;`
		unbilled = `"calls";r=8;.*"bill";r=99;`
		charged  = `"calls";r=8;.*"bill";r=98;`
	)
	for name, c := range map[string]struct {
		request func(*middleware.Limiter)
		want    string // after one more request
	}{
		"success":          {answer(func(http.ResponseWriter, func()) {}), refunded},
		"failure":          {answer(func(w http.ResponseWriter, _ func()) { http.Error(w, "", http.StatusUnauthorized) }), charged},
		"panic":            {answer(func(http.ResponseWriter, func()) { panic("bug") }), unbilled},
		"aborted response": {answer(func(w http.ResponseWriter, _ func()) { w.WriteHeader(http.StatusCreated); panic(http.ErrAbortHandler) }), charged},
		"no response":      {answer(func(_ http.ResponseWriter, hangUp func()) { hangUp() }), charged},
		"hidden outcome":   {answer(func(w http.ResponseWriter, _ func()) { w.Header().Set("Content-Type", "application/grpc-web") }), charged},
		"gRPC success":     {call(codes.OK), refunded},
		"gRPC failure":     {call(codes.Unauthenticated), charged},
		"gRPC error":       {call(codes.Unknown), unbilled},
	} {
		l := middleware.New(middleware.Config{
			Node: nodeWith(t, `policies:
  - { id: calls, limit: 10/day, onStoreFailure: local }
  - { id: bill, unit: billed, limit: 100/day, onStoreFailure: local }`),
			Cost: func(*http.Request) middleware.Cost { return middleware.Cost{Units: map[string]int64{"billed": 1}} },
			Refund: func(_ *http.Request, status int) middleware.Portion {
				return map[int]middleware.Portion{200: middleware.RefundAll, 500: middleware.RefundUnits}[status]
			},
		})
		c.request(l)
		assert.Regexp(t, c.want, get(l.HTTP(ok), "/").Header().Get("RateLimit"), name)
	}
}
