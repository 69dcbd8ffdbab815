// Package take holds the failures of a store's Take that a limiter can still make good, and what a caller can tolerate.
package take

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
)

// ErrMigrating says that the keys of a group are on two servers while their slot moves. The caller takes each entry by itself.
var ErrMigrating = fmt.Errorf("%w: the keys' hash slot is migrating", quota.ErrNotApplied)

// ErrRejected says that the store answered with an error which does not tell whether the call changed anything.
var ErrRejected = errors.New("the call failed")

// ErrDeadline says that the caller could not wait for the store any longer. The store may be healthy.
var ErrDeadline = errors.New("no reply within the caller's deadline")

type deadlineKey struct{}

// WithDeadline tells a store when its caller gives up. A store ignores the context's own deadline, which may be that
// of a wait for another region, and after which a check still has to charge or return its costs.
func WithDeadline(ctx context.Context, at time.Time) context.Context {
	return &deadlineContext{ctx, at}
}

// deadlineContext takes one allocation, where context.WithValue would take another for the time.
type deadlineContext struct {
	context.Context //nolint:containedctx,nolintlint // it is a context

	at time.Time
}

func (c *deadlineContext) Value(key any) any {
	if key == (deadlineKey{}) {
		return &c.at
	}
	return c.Context.Value(key)
}

// Deadline returns the time that WithDeadline has set.
func Deadline(ctx context.Context) (at time.Time, ok bool) {
	if set, ok := ctx.Value(deadlineKey{}).(*time.Time); ok {
		return *set, true
	}
	return time.Time{}, false
}

// Patience describes a caller in this process whose context has the deadline Told, and who still waits until End.
// A store that is healthy, but whose reply a busy process reads late, then decides the check.
type Patience struct{ Told, End time.Time }

// PatientKey has a *Patience in the context of such a caller.
type PatientKey struct{}

type noRefusalKey struct{}

// NoRefusal marks the context of a gateway, which would let a refused check pass. An overloaded node applies onStoreFailure instead.
func NoRefusal(ctx context.Context) context.Context {
	return context.WithValue(ctx, noRefusalKey{}, true)
}

// MayRefuse reports whether NoRefusal has left a context unmarked.
func MayRefuse(ctx context.Context) bool { return ctx.Value(noRefusalKey{}) == nil }

// LateError is the timeout of a group whose reply may still arrive.
type LateError struct {
	Err error
	// Await returns the reply, or why there is none. It may be called more than once, and gives up soon after the context ends.
	Await func(context.Context) ([]quota.Result, error)
	// Homes stands in for the checks of home.Store.Take, which the caller may have reused by then. Await fills in their results.
	Homes []*home.Check
}

func (e *LateError) Error() string { return e.Err.Error() }
func (e *LateError) Unwrap() error { return e.Err }

// LateReplyError is the timeout of a loan or a visit whose reply may still arrive.
type LateReplyError[T any] struct {
	Err error
	// Await returns the reply, or why there is none. It gives up soon after the context ends.
	Await func(context.Context) (T, error)
}

func (e *LateReplyError[T]) Error() string { return e.Err.Error() }
func (e *LateReplyError[T]) Unwrap() error { return e.Err }

// LateUpdateError is the timeout of an update whose reply may still arrive.
type LateUpdateError struct {
	Err error
	// Await returns nil if the store has applied the update. It gives up soon after the context ends.
	Await func(context.Context) error
}

func (e *LateUpdateError) Error() string { return e.Err.Error() }
func (e *LateUpdateError) Unwrap() error { return e.Err }
