package nodes

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
)

// Detach returns the context for a correction or release, which must outlive a cancelled request.
// It keeps a deadline that is still ahead, and otherwise allows CorrectionTimeout.
func Detach(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok || ctx.Err() != nil || time.Until(deadline) <= 0 {
		deadline = time.Now().Add(CorrectionTimeout)
	}
	return context.WithDeadline(context.WithoutCancel(ctx), deadline)
}

// detachCorrections is the interceptor that applies Detach in a Client.
func detachCorrections(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		switch r.Spec().Procedure {
		case weirv1connect.LimiterServiceSettleProcedure,
			weirv1connect.LimiterServiceRefundProcedure,
			weirv1connect.LimiterServiceReleaseProcedure:
			ctx, cancel := Detach(ctx)
			defer cancel()
			return next(ctx, r)
		default:
			return next(ctx, r)
		}
	}
}

// limitChecks is the interceptor that ends a check after CheckTime. A context with an earlier deadline keeps
// its own end, and so does that of forCheck. An http.Client's timeout would cut that short.
func limitChecks(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		deadline, limited := ctx.Deadline()
		if !isCheck(r.Spec().Procedure) || (limited && time.Until(deadline) <= CheckTime) {
			return next(ctx, r)
		}

		ctx, cancel := context.WithTimeout(ctx, CheckTime)
		defer cancel()
		return next(ctx, r)
	}
}

var errNoConnection = errors.New("no node accepted a connection")

// noteNoConnection is the interceptor that tells a call which was never sent from one whose answer is lost.
// Both end at their deadline, since a host that is down leaves a dial waiting.
func noteNoConnection(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		var asked, connected atomic.Bool // a program's own transport may report neither
		res, err := next(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
			GetConn: func(string) { asked.Store(true) },
			GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
		}), r)

		if connect.CodeOf(err) == connect.CodeDeadlineExceeded && asked.Load() && !connected.Load() {
			return nil, connect.NewError(connect.CodeDeadlineExceeded, fmt.Errorf("%w: %w", errNoConnection, context.DeadlineExceeded))
		}
		return res, err
	}
}
