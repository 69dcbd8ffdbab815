package serve

import (
	"context"

	"connectrpc.com/connect"

	"github.com/weirhq/weir/internal/rpc/wire"
)

// edge gives the errors of Connect handlers their codes.
type edge struct{}

func (edge) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		response, err := next(ctx, r)
		return response, wire.ToConnect(err)
	}
}

func (edge) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, c connect.StreamingHandlerConn) error { return wire.ToConnect(next(ctx, c)) }
}

func (edge) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}
