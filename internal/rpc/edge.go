package rpc

import (
	"context"
	"net/http"

	"connectrpc.com/connect"
)

// edge is what each call passes on both sides: the client sends the secret, if it
// has one, and the server gives errors their codes.
type edge struct{ secret string }

func (e edge) sign(h http.Header) {
	if e.secret != "" {
		h.Set("Authorization", "Bearer "+e.secret)
	}
}

func (e edge) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		e.sign(r.Header())
		response, err := next(ctx, r)
		return response, ToConnect(err)
	}
}

func (e edge) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		c := next(ctx, spec)
		e.sign(c.RequestHeader())
		return c
	}
}

func (edge) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, c connect.StreamingHandlerConn) error { return ToConnect(next(ctx, c)) }
}

// WithToken sends a token or the cluster's secret with each call; an empty one sends nothing.
func WithToken(secret string) connect.ClientOption { return connect.WithInterceptors(edge{secret}) }
