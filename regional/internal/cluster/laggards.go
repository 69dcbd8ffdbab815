package cluster

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/background"
)

const (
	// NeighbourWait bounds the wait for a call that a node of this region answers from memory.
	NeighbourWait = 100 * time.Millisecond
	// lateAfter is shorter, so that a node is known to lag when the wait for it ends.
	lateAfter = NeighbourWait - 5*time.Millisecond
	// lagsFor is how long a late call counts if no other follows.
	lagsFor = 10 * time.Second
)

// Laggards are the neighbours that have been late with a call, and have answered none in time since.
// They still get every message, but no caller waits for them. Gossip takes seconds to drop a node
// that hangs, and never drops one that is only slow.
type Laggards struct {
	mu     sync.Mutex
	lateAt map[string]time.Time
}

// Has reports whether a node lags.
func (l *Laggards) Has(node string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	at, found := l.lateAt[node]
	return found && time.Since(at) < lagsFor
}

// Watch makes a call to a node, and notes whether it answers in time.
func (l *Laggards) Watch(node string, call func() error) error {
	overdue := time.AfterFunc(lateAfter, func() { l.add(node) })
	err := call()
	if overdue.Stop() && err == nil {
		l.remove(node)
	}
	return err
}

// Broadcast calls all nodes at once, and waits up to NeighbourWait for those that do not lag.
// A call can outlive the wait, so it needs a timeout of its own, and handles its own failure.
func (l *Laggards) Broadcast(ctx context.Context, work *background.Group, nodes []string, call func(node string) error) {
	var awaited []chan struct{}
	for _, node := range nodes {
		ended := make(chan struct{})
		if !l.Has(node) {
			awaited = append(awaited, ended)
		}
		work.Go(func() {
			defer close(ended)
			_ = l.Watch(node, func() error { return call(node) })
		})
	}

	ctx, cancel := context.WithTimeout(ctx, NeighbourWait)
	defer cancel()
	for _, ended := range awaited {
		select {
		case <-ended:
		case <-ctx.Done():
			return
		}
	}
}

func (l *Laggards) add(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.lateAt == nil {
		l.lateAt = map[string]time.Time{}
	}
	maps.DeleteFunc(l.lateAt, func(_ string, at time.Time) bool { return time.Since(at) >= lagsFor })
	l.lateAt[node] = time.Now()
}

func (l *Laggards) remove(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.lateAt, node)
}
