package middleware

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Portion is the part of a request's charge that Config.Refund or RefundPortion gives back.
type Portion int

const (
	// RefundNothing leaves the request charged.
	RefundNothing Portion = iota
	// RefundUnits settles each of Cost.Units to 0. Policies without a unit stay charged.
	RefundUnits
	// RefundAll returns the charge to every policy, as Refund does.
	RefundAll
	// RefundQuotas returns the charge to quotas, so that the request is not billed. Rate limits stay charged.
	RefundQuotas
)

// hidesErrors reports whether a protocol sends its errors with status 200, so that a failed login would look like a success.
func hidesErrors(contentType string) bool {
	return strings.HasPrefix(contentType, "application/grpc") || strings.HasPrefix(contentType, "application/connect+")
}

// callAndRefund runs a gRPC handler, and applies any Config.Refund to its error.
func (l *Limiter) callAndRefund(r *http.Request, a *admission, next func() error) error {
	if l.config.Refund == nil {
		return next()
	}
	ctx := r.Context()
	code := codes.Internal // until next returns without a panic
	defer func() {
		if code != codes.OK && ctx.Err() != nil {
			code = codes.Canceled // or a client could get a stream for free by ending it
		}
		l.refundByStatus(ctx, r, a, cmp.Or(httpStatuses[code], http.StatusInternalServerError))
	}()
	err := next()
	code = status.Code(err)
	return err
}

// httpStatuses is the mapping of google.rpc.Code, without the codes that mean 500.
var httpStatuses = map[codes.Code]int{
	codes.OK: 200, codes.InvalidArgument: 400, codes.FailedPrecondition: 400, codes.OutOfRange: 400, codes.Unauthenticated: 401,
	codes.PermissionDenied: 403, codes.NotFound: 404, codes.AlreadyExists: 409, codes.Aborted: 409, codes.ResourceExhausted: 429,
	codes.Canceled: 499, codes.Unimplemented: 501, codes.Unavailable: 503, codes.DeadlineExceeded: 504,
}

// refundByStatus applies Config.Refund to a request whose handler has returned.
func (l *Limiter) refundByStatus(ctx context.Context, r *http.Request, a *admission, status int) {
	if a.Response == nil || a.Corrected() {
		return
	}

	portion := l.config.Refund(r, status)
	if portion == RefundUnits && l.config.Cost == nil {
		l.log.Warn(ctx, "RefundUnits has no effect without Config.Cost")
	}

	correction, err := portion.of(a.Request)
	if correction != nil {
		err = a.CorrectAndEnd(ctx, *correction)
	}
	if err != nil {
		l.log.Warn(ctx, "a refund has failed", "status", status, "error", err)
	}
}
