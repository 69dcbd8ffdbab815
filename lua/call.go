package lua

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/weirhq/weir/quota"
)

// call is one command.
type call struct {
	*redis.Cmd
	key   string
	shard *shard
	// pipeline is the last one that has carried the call.
	pipeline *pipeline
	// sentTo is the server that the last attempt may have reached; nil if it certainly reached none.
	sentTo *shard
	// movedTo is the shard that has taken the call over after a redirect, or nil.
	movedTo *shard
	// patient calls give something back, and outlast a silence.
	patient bool
	// rides says that the call waits for a pipeline of other calls.
	rides bool
	// divisible calls have several keys, for each of which the caller can make a call of its own.
	divisible bool
	since     time.Time
	missing   *sync.WaitGroup // of all calls of one caller
	ended     atomic.Bool
	// err is why the call has no reply. It wraps quota.ErrUnavailable, and also
	// quota.ErrNotApplied if the call certainly changed nothing. A nil reply is no error.
	err error
}

func newCall(ctx context.Context, key string, args ...any) *call {
	return &call{Cmd: redis.NewCmd(ctx, args...), key: key}
}

// NoRetry keeps the client from sending a command again after a network error,
// when it may have charged already. Redirections of a cluster are followed.
func (*call) NoRetry() bool { return true }

// leaves reports whether another shard has taken the call over.
func (c *call) leaves(s *shard) bool { return c.movedTo != nil && c.movedTo != s }

// end tells the caller that the call has its answer, or why it has none. Only the first time counts.
func (c *call) end(err error) {
	if c.ended.Swap(true) {
		return
	}
	if err != nil {
		c.err = fmt.Errorf("redis: %w: %w", quota.ErrUnavailable, err)
	}
	c.missing.Done()
}
