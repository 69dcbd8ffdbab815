package spread

import (
	"context"
	"sync"

	"github.com/weirhq/weir/internal/base/background"
)

// flights lets the checks of one record share a call to other regions.
type flights struct{ byKey sync.Map }

type flight struct {
	done   chan struct{}
	result Synced
	err    error
}

// join waits for the record's call, and starts it if there is none. The call outlives ctx.
// Later checks join it until it ends or calls depart.
func (f *flights) join(ctx context.Context, work *background.Group, key string, call func(ctx context.Context, depart func()) (Synced, error)) (Synced, error) {
	stored, joined := f.byKey.LoadOrStore(key, &flight{done: make(chan struct{})})
	shared, _ := stored.(*flight)
	if !joined {
		depart := func() { f.byKey.CompareAndDelete(key, shared) }
		work.Go(func() {
			defer close(shared.done)
			defer depart()
			shared.result, shared.err = call(context.WithoutCancel(ctx), depart)
		})
	}
	select {
	case <-ctx.Done():
		return Synced{}, ctx.Err()
	case <-shared.done:
		return shared.result, shared.err
	}
}
