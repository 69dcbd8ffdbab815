package serve

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"connectrpc.com/connect"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/tap"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/rpc/wire"
)

// gate admits the calls of one gRPC listener.
type gate struct {
	config *GRPC
	budget *budget
	health healthCalls
}

// admit guards a call before its message is read, and bounds its metadata and its time.
func (g *gate) admit(ctx context.Context, call *tap.Info) (context.Context, error) {
	admitted, err := g.authorise(ctx, call)
	if err == nil {
		admitted, err = g.makeRoom(admitted, call)
	}
	if err != nil {
		return ctx, wire.ToGRPC(err)
	}
	return g.limitTime(admitted, call.FullMethodName), nil
}

func (g *gate) authorise(ctx context.Context, call *tap.Info) (admitted context.Context, err error) {
	if g.config.Admit == nil {
		return ctx, nil
	}
	err = background.Try(func() (err error) {
		admitted, err = g.config.Admit(ctx, call) //nolint:fatcontext // runs once
		return err
	})
	return admitted, err
}

// makeRoom accounts for a call until it ends, since it keeps its metadata for so long.
func (g *gate) makeRoom(ctx context.Context, call *tap.Info) (context.Context, error) {
	size := headerSize(call.Header)
	switch {
	case strings.HasPrefix(call.FullMethodName, healthPrefix):
		return g.health.admit(ctx, size)
	case size <= g.budget.free:
	case !g.budget.resize(0, size):
		return ctx, g.budget.refuse()
	default:
		context.AfterFunc(ctx, func() { g.budget.resize(size, 0) })
	}
	return ctx, nil
}

// headerSize counts as RFC 9113, section 6.5.2, does.
func headerSize(header metadata.MD) (size int) {
	const fieldOverhead = 32
	for name, values := range header {
		for _, value := range values {
			size += len(name) + len(value) + fieldOverhead
		}
	}
	return size
}

// limitTime gives a unary call and a health Watch their deadlines, and lets a stream be ended.
func (g *gate) limitTime(ctx context.Context, method string) context.Context {
	if streams()[method] == nil {
		if at, ok := ctx.Deadline(); ok && time.Until(at) <= requestTimeout {
			return ctx
		}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout) //nolint:gosec // grpc-go cancels the parent when the call ends
		_ = cancel
		return ctx
	}
	ctx, end := context.WithCancelCause(ctx)
	ctx = context.WithValue(ctx, endKey{}, end)
	if method != healthv1.Health_Watch_FullMethodName {
		return ctx
	}
	// A client takes the end of its Watch for a failure, but by this age it has moved to a new connection.
	ctx, cancel := context.WithTimeoutCause(ctx, cmp.Or(g.config.streamAge(), defaultWatchAge),
		connect.NewError(connect.CodeUnavailable, errors.New("the watch has reached its maximum age; start another")))
	_ = cancel
	return ctx
}
