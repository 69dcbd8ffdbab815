package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/weirhq/weir/gateway"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// GRPCServer is a node's native gRPC listener. It serves LimiterService at half the
// CPU cost of the HTTP listener, Envoy's rate limit service, health and reflection.
type GRPCServer struct {
	Node Node
	// Guard must not block: it runs on a connection's reader.
	Guard Guard
	// TLS is nil for plain text.
	TLS *tls.Config
	// Ready returns why the node cannot decide checks yet. When nil, it always can.
	Ready   func() error
	Options []grpc.ServerOption
}

// Serve answers until ctx ends, and then finishes the requests in flight.
func (g *GRPCServer) Serve(ctx context.Context, l net.Listener) error {
	options := []grpc.ServerOption{
		grpc.NumStreamWorkers(streamWorkers),
		// Fixed windows save the pings with which grpc-go would size them.
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(4 * streamWindow),
		grpc.ConnectionTimeout(headerTimeout),
		grpc.MaxHeaderListSize(http.DefaultMaxHeaderBytes),
		grpc.MaxConcurrentStreams(maxInFlight),
		grpc.MaxRecvMsgSize(NodeBounds.Bytes),
		grpc.ForceServerCodecV2(boundedGRPC{encoding.GetCodecV2("proto"), NodeBounds}),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: idleTimeout, Time: pingAfter}),
		// Half a second leaves room for jitter in pings that are sent each second.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second / 2, PermitWithoutStream: true}),
		grpc.InTapHandle(g.admit),
		grpc.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			response, err := next(ctx, req)
			return response, toGRPC(err)
		}),
	}
	if g.TLS != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(g.TLS)))
	}
	s := grpc.NewServer(append(options, g.Options...)...)
	weirv1.RegisterLimiterServiceServer(s, native{g.Node, ctx.Done()})
	gateway.RegisterEnvoy(s, g.Node)
	g.serveHealth(ctx, s)
	reflection.Register(s)
	stopped := make(chan struct{})
	context.AfterFunc(ctx, func() {
		defer close(stopped)
		defer time.AfterFunc(drain, s.Stop).Stop()
		s.GracefulStop()
	})
	if err := s.Serve(l); ctx.Err() == nil {
		return err
	}
	<-stopped
	return nil
}

// admit guards a call before its message is read, and bounds how long that message may take.
func (g *GRPCServer) admit(ctx context.Context, call *tap.Info) (context.Context, error) {
	a := attempt{path: call.FullMethodName}
	if values := call.Header["authorization"]; len(values) > 0 {
		a.secret = bearer(values[0])
	}
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
			a.certificate = verified(&info.State)
		}
	}
	ctx, err := g.Guard.admit(ctx, a)
	if err != nil || streams()[a.path] != nil {
		return ctx, toGRPC(err)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout) //nolint:gosec // grpc-go cancels the parent when the call ends
	_ = cancel
	return ctx, nil
}

// serveHealth reports the server and its services as serving from when the node is ready until ctx ends.
func (g *GRPCServer) serveHealth(ctx context.Context, s *grpc.Server) {
	h := health.NewServer()
	// "" is the whole server, and "ratelimit" is the name that Envoy's reference service uses.
	names := slices.AppendSeq([]string{"", "ratelimit"}, maps.Keys(s.GetServiceInfo()))
	set := func(status healthv1.HealthCheckResponse_ServingStatus) {
		for _, name := range names {
			h.SetServingStatus(name, status)
		}
	}
	set(healthv1.HealthCheckResponse_NOT_SERVING)
	healthv1.RegisterHealthServer(s, h)
	context.AfterFunc(ctx, h.Shutdown)
	go func() {
		for g.Ready != nil && g.Ready() != nil {
			select {
			case <-ctx.Done():
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
		set(healthv1.HealthCheckResponse_SERVING)
	}()
}

// maxInFlight bounds the calls on one connection, and the checks on one stream. Further ones wait.
const maxInFlight = 5000

// streamWindow is the flow control window of a call, in bytes.
const streamWindow = 64 << 10

// streamWorkers keep their stacks, which a goroutine for each call would have to grow.
const streamWorkers = 64

func toGRPC(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := status.FromError(err); ok {
		return err // of grpc-go itself, such as an oversize message on a stream
	}
	var e *connect.Error
	if !errors.As(ToConnect(err), &e) {
		return nil
	}
	return status.Error(codes.Code(e.Code()), e.Message())
}

// native is LimiterService for grpc-go.
type native struct {
	Node
	stop <-chan struct{}
}

// CheckStream decides checks as they come.
func (n native) CheckStream(c grpc.BidiStreamingServer[weirv1.CheckBatchRequest, weirv1.CheckBatchResponse]) error {
	return toGRPC(n.stream(c.Context(), n.stop, c.Recv, c.Send))
}

// CheckStream decides checks as they come.
func (s Limiter) CheckStream(ctx context.Context, c *connect.BidiStream[weirv1.CheckBatchRequest, weirv1.CheckBatchResponse]) error {
	return s.stream(ctx, nil, c.Receive, c.Send)
}

// stream answers with whatever was decided while the last answer was on its way.
// An answer without results asks the client to send new checks on another stream.
func (s Limiter) stream(ctx context.Context, stop <-chan struct{}, receive func() (*weirv1.CheckBatchRequest, error), send func(*weirv1.CheckBatchResponse) error) error {
	results := make(chan *weirv1.CheckResult, maxBatch)
	sent := make(chan error, 1)
	go func() {
		var failed error
		for more := true; more; {
			m := &weirv1.CheckBatchResponse{}
			select {
			case r, ok := <-results:
				for more = ok; ok; {
					if m.Results = append(m.Results, r); len(results) == 0 {
						break
					}
					r, ok = <-results
				}
			case <-stop:
				stop = nil
			}
			if more && failed == nil {
				failed = send(m)
			}
		}
		sent <- failed
	}()
	err := s.receiveChecks(ctx, receive, results)
	close(results)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return errors.Join(err, <-sent)
}

// receiveChecks decides a stream's checks until it ends, and returns after the last result.
func (s Limiter) receiveChecks(ctx context.Context, receive func() (*weirv1.CheckBatchRequest, error), results chan<- *weirv1.CheckResult) error {
	work := workers{idle: make(chan func())}
	defer work.stop()
	inFlight := semaphore.NewWeighted(maxInFlight) // holds back a client that does not read its results
	for number := uint64(0); ; {
		m, err := receive()
		if err == nil {
			err = reauthorise(ctx)
		}
		if err != nil {
			return err
		}
		for checks := range slices.Chunk(m.GetChecks(), maxBatch) {
			if err := inFlight.Acquire(ctx, int64(len(checks))); err != nil {
				return err
			}
			first := number
			number += uint64(len(checks))
			work.run(func() {
				defer inFlight.Release(int64(len(checks)))
				s.checkAll(ctx, checks, func(i int, r *weirv1.CheckResult) {
					r.Check = first + uint64(i)
					results <- r
				})
			})
		}
	}
}
