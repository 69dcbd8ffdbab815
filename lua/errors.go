package lua

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/quota"
)

var (
	errDial          = errors.New("cannot connect")
	errTimeout       = errors.New("no reply within the store deadline")
	errQueuedTimeout = notApplied(errTimeout)
	errBreakerOpen   = notApplied(errors.New("the shard's circuit breaker is open"))
)

// timeoutError ends a call that Redis may still run. finished is closed when its pipeline has ended.
type timeoutError struct{ finished <-chan struct{} }

func (*timeoutError) Error() string { return errTimeout.Error() }
func (*timeoutError) Unwrap() error { return errTimeout }

func notApplied(err error) error { return fmt.Errorf("%w: %w", quota.ErrNotApplied, err) }

// refusals are the error codes with which Redis rejects a command because of the
// server's state. A script receives them before its first write or not at all.
var refusals = []string{
	"ASK", "BUSY", "CLUSTERDOWN", "DENIED", "LOADING", "MASTERDOWN", "MISCONF", "MOVED",
	"NOAUTH", "NOPERM", "NOREPLICAS", "OOM", "READONLY", "WRONGPASS",
}

// isReply reports whether err is an error reply from Redis, as opposed to a network error.
func isReply(err error) bool {
	var reply redis.Error
	return errors.As(err, &reply)
}

func isRefusal(err error) bool {
	if !isReply(err) {
		return false
	}
	return redis.IsMaxClientsError(err) || slices.ContainsFunc(refusals, func(code string) bool {
		// Redis 6 quotes the reply to a script's command inside a generic error.
		return redis.HasErrorPrefix(err, code+" ") || strings.Contains(err.Error(), " -"+code+" ")
	})
}

// outcome returns the error for the caller of a call whose pipeline has finished.
func (c *call) outcome() error {
	err := c.Err()
	switch {
	case err == nil, errors.Is(err, redis.Nil):
		return nil
	case c.divisible && redis.IsTryAgainError(err):
		return fmt.Errorf("%w: %w", take.ErrMigrating, err)
	case c.sentTo == nil, isRefusal(err), redis.IsTryAgainError(err):
		return notApplied(err)
	}
	return err
}

// failedByKey reports whether a healthy server rejected this call alone, for example
// with WRONGTYPE or a script error. Redis keeps a failed script's earlier writes.
func (c *call) failedByKey() bool {
	return c.sentTo != nil && isReply(c.Err()) && !isRefusal(c.Err())
}

// lateOutcome is outcome for a call that has timed out. Once ctx has ended, it waits for at most pipelineTimeout.
func (c *call) lateOutcome(ctx context.Context, timeout *timeoutError) error {
	select {
	case <-timeout.finished:
	case <-ctx.Done():
		select {
		case <-timeout.finished:
		case <-time.After(pipelineTimeout):
			return errTimeout
		}
	}
	err := c.outcome()
	if err == nil && c.Val() == nil { // Redis lacked the script, and the call was not repeated
		return errQueuedTimeout
	}
	return err
}
