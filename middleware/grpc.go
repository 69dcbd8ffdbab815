package middleware

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
)

// Unary is a grpc.UnaryServerInterceptor that checks each call. A denied call gets
// RESOURCE_EXHAUSTED, with a google.rpc.RetryInfo and retry pushback.
func (l *Limiter) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	r := asRequest(ctx, info.FullMethod)
	a := l.admit(ctx, r)
	defer a.End()
	defer a.setMetadata(ctx)
	if err := a.answerGRPC(ctx); err != nil {
		return nil, err
	}
	var res any
	err := l.callAndReport(r, a, func() (err error) {
		res, err = next(l.callContext(ctx, a), req)
		return err
	})
	return res, err
}

// Stream is a grpc.StreamServerInterceptor that checks each stream when it opens.
func (l *Limiter) Stream(server any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	r := asRequest(s.Context(), info.FullMethod)
	a := l.admit(s.Context(), r)
	defer a.End()
	defer a.setMetadata(s.Context())
	if err := a.answerGRPC(s.Context()); err != nil {
		return err
	}
	return l.callAndReport(r, a, func() error { return next(server, admittedStream{s, l.callContext(s.Context(), a), a}) })
}

// callContext returns the context for the handler of an admitted call.
func (l *Limiter) callContext(ctx context.Context, a *admission) context.Context {
	ctx = l.watchGRPC(ctx, a)
	if a.stage == StageAddress {
		ctx = context.WithValue(ctx, addressKey{}, a)
	}
	if l.config.Corrections {
		return a.Attach(ctx)
	}
	return ctx
}

type admittedStream struct {
	grpc.ServerStream
	ctx       context.Context //nolint:containedctx // grpc-go passes a stream's context this way
	admission *admission
}

func (s admittedStream) Context() context.Context { return s.ctx }

func (s admittedStream) SendHeader(md metadata.MD) error {
	s.admission.setMetadata(s.ctx)
	return s.ServerStream.SendHeader(md)
}

func (s admittedStream) SendMsg(m any) error {
	s.admission.setMetadata(s.ctx)
	err := s.ServerStream.SendMsg(m)
	if err == nil {
		s.admission.delivered.Store(true)
	}
	return err
}

// asRequest presents a gRPC call as the HTTP request that carried it.
func asRequest(ctx context.Context, method string) *http.Request {
	r := &http.Request{Method: http.MethodPost, URL: &url.URL{Path: method}, Header: http.Header{}, Body: http.NoBody}
	incoming, _ := metadata.FromIncomingContext(ctx)
	for name, values := range incoming {
		r.Header[http.CanonicalHeaderKey(name)] = values
	}
	if p, ok := peer.FromContext(ctx); ok {
		r.RemoteAddr = p.Addr.String()
	}
	return r.WithContext(ctx)
}

// setMetadata adds the pending headers of the call's checks to its metadata.
func (a *admission) setMetadata(ctx context.Context) {
	if !a.metadataPending.Swap(false) {
		return
	}

	fields := a.Response.GetHeaders()
	if a.address != nil && a.address.metadataPending.Swap(false) {
		fields = mergeStages(a.Response, a.address.Response)
	}
	for _, h := range fields {
		_ = grpc.SetHeader(ctx, metadata.Pairs(h.GetName(), h.GetValue())) // fails only after the first message
	}
}

// answerGRPC sets the call's metadata, and returns its error if it is refused. Metadata cannot be
// replaced, so that of StageAddress waits for the plan's check, or else for the response.
func (a *admission) answerGRPC(ctx context.Context) error {
	a.metadataPending.Store(true)
	if a.stage != StageAddress {
		a.setMetadata(ctx)
	}

	if a.refusal == nil {
		return nil
	}
	p := *a.refusal
	s := status.New(codes.Code(codeOf(p)), p.Detail)
	if s.Code() != codes.ResourceExhausted {
		return s.Err()
	}
	pushback := "-1" // do not retry
	// A client's retry policy would sleep until a block ends, or until a plan renews.
	if p.RetryAfterSeconds > 0 && a.Response.GetBlocked() == nil && p.Status == http.StatusTooManyRequests {
		pushback = strconv.FormatInt(a.Response.GetRetryAfterMs(), 10)
	}
	for _, detail := range errorDetails(p) {
		if detailed, err := s.WithDetails(protoadapt.MessageV1Of(detail)); err == nil {
			s = detailed
		}
	}
	_ = grpc.SetTrailer(ctx, metadata.Pairs("grpc-retry-pushback-ms", pushback))
	return s.Err()
}
