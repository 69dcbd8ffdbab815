package middleware

import (
	"context"
	"net/http"
	"path"
	"sync/atomic"
	"time"

	"github.com/failsafe-go/failsafe-go/adaptivelimiter"
	"github.com/failsafe-go/failsafe-go/priority"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/weirhq/weir/headers"
)

const overloadMessage = "The service is overloaded."

// Shedder refuses requests while the service takes longer than it used to, those of the lowest
// priority first. It belongs before the Limiter, so that a refused request is not charged.
// Safe for concurrent use.
//
// A Connect or gRPC stream can be refused when it opens. An open stream is neither counted nor timed,
// since it may be idle for hours. So a service that has only streams never counts as overloaded.
type Shedder struct {
	priorityOf func(*http.Request) priority.Priority
	inFlight   adaptivelimiter.PriorityLimiter[any]
}

// NewShedder returns a shedder that learns until ctx ends. For a gRPC call, of gets
// a POST without a body: the path is the full method name, and the headers are the metadata.
func NewShedder(ctx context.Context, of func(*http.Request) priority.Priority) *Shedder {
	prioritizer := adaptivelimiter.NewPrioritizer()
	// So often that the queue cannot fill up in between, when all priorities would suffer.
	prioritizer.ScheduleCalibrations(ctx, 10*time.Millisecond)

	// Twice as many as usual may run before others wait. When as many wait as run, the
	// lowest priorities are turned away, and everybody when three times as many wait.
	builder := adaptivelimiter.NewBuilder[any]().WithMaxLimitFactor(2).WithQueueing(1, 3)
	return &Shedder{priorityOf: of, inFlight: builder.BuildPrioritized(prioritizer)}
}

// Shed is NewShedder(ctx, of).HTTP(next), except that it counts and times a stream like any other
// request. Use it only if all streams are short.
func Shed(ctx context.Context, of func(*http.Request) priority.Priority, next http.Handler) http.Handler {
	return NewShedder(ctx, of).measureHTTP(next)
}

// HTTP sheds the requests of net/http and Connect handlers. A refused request gets 503, and callers
// of Connect and gRPC get unavailable. Mount WebSockets and server-sent events outside it,
// because they count as in flight until their handler returns.
func (s *Shedder) HTTP(next http.Handler) http.Handler {
	measured := s.measureHTTP(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !opensStream(r):
			measured.ServeHTTP(w, r)
		case s.admitStream(r.Context(), r):
			next.ServeHTTP(w, r)
		default:
			refuse(w, r, headers.Unavailable(overloadMessage))
		}
	})
}

// Unary is a grpc.UnaryServerInterceptor. A refused call gets UNAVAILABLE.
func (s *Shedder) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (res any, err error) {
	call := func(ctx context.Context) { res, err = next(ctx, req) }
	if !s.measure(ctx, asRequest(ctx, info.FullMethod), call) {
		return nil, status.Error(codes.Unavailable, overloadMessage)
	}
	return res, err
}

// Stream is a grpc.StreamServerInterceptor. A refused stream gets UNAVAILABLE.
func (s *Shedder) Stream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	ctx := stream.Context()
	if !s.admitStream(ctx, asRequest(ctx, info.FullMethod)) {
		return status.Error(codes.Unavailable, overloadMessage)
	}
	return next(server, stream)
}

func (s *Shedder) measureHTTP(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serve := func(ctx context.Context) { next.ServeHTTP(w, r.WithContext(ctx)) }
		if !s.measure(r.Context(), r, serve) {
			refuse(w, r, headers.Unavailable(overloadMessage))
		}
	})
}

// measure runs a request's handler in its turn and learns from its latency, unless the request is shed.
func (s *Shedder) measure(ctx context.Context, r *http.Request, handler func(context.Context)) (admitted bool) {
	permit, err := s.inFlight.AcquirePermitWithPriority(ctx, s.priorityOf(r))
	if err != nil {
		return false
	}

	var ignored atomic.Bool
	defer func() {
		if ignored.Load() {
			permit.Drop()
		} else {
			permit.Record()
		}
	}()
	handler(context.WithValue(ctx, unmeasuredKey{}, &ignored))
	return true
}

// admitStream waits for a stream's turn, and passes the turn on at once.
func (s *Shedder) admitStream(ctx context.Context, r *http.Request) bool {
	return s.measure(ctx, r, unmeasured)
}

// opensStream reports whether a request calls a streaming method of a generated service.
// The content type alone cannot tell: gRPC has one for all calls, and the client chooses it.
func opensStream(r *http.Request) bool {
	if !hidesErrors(r.Header.Get("Content-Type")) {
		return false
	}

	service, name := path.Split(r.URL.Path)
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(path.Base(service) + "." + name))
	method, ok := found.(protoreflect.MethodDescriptor)
	return ok && (method.IsStreamingClient() || method.IsStreamingServer())
}

type unmeasuredKey struct{}

// slow is a check that waited for another region.
const slow = 20 * time.Millisecond

// unmeasured keeps a request from a Shedder's measurements: one that was denied, or
// waited for another region, says nothing about this service.
func unmeasured(ctx context.Context) {
	if ignored, ok := ctx.Value(unmeasuredKey{}).(*atomic.Bool); ok {
		ignored.Store(true)
	}
}
