package control

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/rpc/auth"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// errReplaced ends a stream. A node of any version then opens a new one, which begins with the whole state.
var errReplaced = fmt.Errorf("%w: the database was restored, replaced or restarted; reconnect", quota.ErrConflict)

// Streams are a coordinator's open streams to nodes. The zero value is ready.
type Streams struct{ open sync.Map } // *context.CancelCauseFunc

// Restart ends all streams, also those that wait for a database server that is gone.
func (s *Streams) Restart() {
	s.open.Range(func(key, _ any) bool {
		cancel, _ := key.(*context.CancelCauseFunc)
		(*cancel)(errReplaced)
		return true
	})
}

// changeFeed produces the messages of one stream.
type changeFeed struct {
	store   *policystore.Store
	streams *Streams // may be nil
	cursor  policystore.Cursor
	// more, when set, reports that the last read left something for the next.
	more func() bool
}

// run reads and sends now, after each change and at each heartbeat, while the stream's credentials are valid.
// It sends only what was read from the complete database with which the stream began.
func (f *changeFeed) run(ctx context.Context, read func(context.Context) error, send func() error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if f.streams != nil {
		f.streams.open.Store(&cancel, nil)
		defer f.streams.open.Delete(&cancel)
	}
	_, err := f.store.Advance(ctx, &f.cursor)
	for err == nil {
		changed := f.store.Changed()
		if err = f.step(ctx, read, send); err == nil && (f.more == nil || !f.more()) {
			select {
			case <-ctx.Done():
				err = ctx.Err()
			case <-changed:
			case <-time.After(wire.Heartbeat):
			}
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (f *changeFeed) step(ctx context.Context, read func(context.Context) error, send func() error) error {
	if err := auth.Reauthorise(ctx); err != nil {
		return err
	}
	if err := read(ctx); err != nil {
		return err
	}
	switch continuous, err := f.store.Advance(ctx, &f.cursor); {
	case err != nil:
		return err
	case !continuous:
		return errReplaced
	}
	return send()
}
