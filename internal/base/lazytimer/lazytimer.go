// Package lazytimer has a context whose timer starts only when somebody waits for it. Most checks
// read their deadline and never wait on Done.
package lazytimer

import (
	"context"
	"sync"
	"time"
)

// WithDeadline is context.WithDeadline, with one difference: if the deadline passes unobserved and
// the context or its parent is then cancelled, Err reports the cancellation.
func WithDeadline(parent context.Context, at time.Time) (context.Context, context.CancelFunc) {
	c := &deadlineContext{inner: parent, at: at}
	return c, c.cancel
}

type deadlineContext struct {
	at time.Time

	mu sync.Mutex
	// inner is the parent until startLocked derives a standard context from it, and sets stop.
	inner     context.Context //nolint:containedctx // this is a context
	stop      context.CancelFunc
	cancelled bool
}

func (c *deadlineContext) Deadline() (time.Time, bool) {
	if at, ok := c.current().Deadline(); ok && at.Before(c.at) {
		return at, true
	}
	return c.at, true
}

func (c *deadlineContext) Value(key any) any { return c.current().Value(key) }

func (c *deadlineContext) Done() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.startLocked()
	return c.inner.Done()
}

func (c *deadlineContext) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cancelled || time.Until(c.at) <= 0 {
		c.startLocked()
	}
	return c.inner.Err()
}

func (c *deadlineContext) current() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inner
}

func (c *deadlineContext) cancel() {
	c.mu.Lock()
	c.cancelled = true
	stop := c.stop
	c.mu.Unlock()

	if stop != nil {
		stop()
	}
}

func (c *deadlineContext) startLocked() {
	switch {
	case c.stop != nil:
	case c.cancelled:
		c.inner, c.stop = context.WithCancel(c.inner)
		c.stop()
	default:
		c.inner, c.stop = context.WithDeadline(c.inner, c.at)
	}
}
