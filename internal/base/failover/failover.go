// Package failover chooses the coordinator that a node calls.
package failover

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// Timeout bounds the wait for one coordinator.
const Timeout = 5 * time.Second

// List stays with one coordinator until a call fails. Each kind of call has its own,
// because an old coordinator serves only some kinds. It is safe for concurrent use.
type List struct {
	URLs    []string
	current atomic.Int64 // index into URLs
}

// Try calls the current coordinator, and moves to the next after an error.
func (f *List) Try(call func(url string) error) error {
	i := f.current.Load()
	err := call(f.URLs[i])
	if err != nil {
		f.current.CompareAndSwap(i, (i+1)%int64(len(f.URLs)))
		return fmt.Errorf("coordinator %s: %w", f.URLs[i], err)
	}
	return nil
}

// Call tries the coordinators in turn until one succeeds. The call must be idempotent.
func (f *List) Call(ctx context.Context, call func(ctx context.Context, url string) error) error {
	return f.CallWithin(ctx, Timeout, call)
}

// CallWithin is Call with another timeout for each coordinator.
func (f *List) CallWithin(ctx context.Context, timeout time.Duration, call func(ctx context.Context, url string) error) (failures error) {
	for range f.URLs {
		bounded, cancel := context.WithTimeout(ctx, timeout)
		err := f.Try(func(url string) error { return call(bounded, url) })
		if cancel(); err == nil {
			return nil
		}
		failures = errors.Join(failures, err)
		if ctx.Err() != nil {
			break
		}
	}
	return failures
}
