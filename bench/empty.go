package main

import (
	"context"
	"net"
	"net/http"
	"runtime/debug"
	"time"

	ratelimit "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"

	"github.com/weirhq/weir/bench/internal/lab"
)

// serveEmpty admits every call without any work, over gRPC and over HTTP/1.1.
// Its CPU time is the part of a check that a node cannot save.
func serveEmpty(t *lab.Trial, f *lab.Flags) {
	debug.SetGCPercent(rareGC) // as in a node with a small heap
	grpcAddress := f.String("grpc", "", "address for Envoy's protocol")
	httpListener := listen(t, f, "grpc")
	grpcListener, err := new(net.ListenConfig).Listen(t.Ctx, "tcp", *grpcAddress)
	t.Must(err)

	grpcServer := grpc.NewServer()
	defer grpcServer.Stop()
	ratelimit.RegisterRateLimitServiceServer(grpcServer, emptyLimiter{})
	httpServer := &http.Server{Handler: emptyLimiter{}, ReadHeaderTimeout: time.Minute}
	defer httpServer.Close()

	failed := make(chan error, 2)
	go func() { failed <- grpcServer.Serve(grpcListener) }()
	go func() { failed <- httpServer.Serve(httpListener) }()
	select {
	case err := <-failed:
		t.Must(err)
	case <-t.Ctx.Done():
	}
}

type emptyLimiter struct{}

func (emptyLimiter) ServeHTTP(http.ResponseWriter, *http.Request) {}

func (emptyLimiter) ShouldRateLimit(context.Context, *ratelimit.RateLimitRequest) (*ratelimit.RateLimitResponse, error) {
	return &ratelimit.RateLimitResponse{OverallCode: ratelimit.RateLimitResponse_OK}, nil
}
