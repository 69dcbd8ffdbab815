package client

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/rpc/client/backlog"
	"github.com/weirhq/weir/internal/rpc/client/nodes"
)

// MayOutlastResponse says that the request's slots cannot be freed before its last byte. Call the result when its handler returns.
func (r *Request) MayOutlastResponse() (returned func()) {
	return r.client.lateSlots.addHandler(callerOf(r.Check), r.freed)
}

// lateSlots tracks the slots that may still be held when their caller has the whole response:
// those behind a writer of outer middleware, and those whose release is slow.
type lateSlots struct {
	mu       sync.Mutex
	handlers map[backlog.Caller]*runningHandlers
	// releases are under way. Each channel is closed when its release ends.
	releases map[<-chan struct{}]struct{}
	released uint64
}

// runningHandlers are those of one caller.
type runningHandlers struct {
	count int
	// returned is closed and replaced when one of them returns.
	returned chan struct{}
}

// slotsMark is the state of lateSlots before a check.
type slotsMark struct {
	// returned is nil if the caller had no handler running.
	returned <-chan struct{}
	released uint64
}

// addHandler tracks a handler until the result is called, and then its release.
func (s *lateSlots) addHandler(c backlog.Caller, freed <-chan struct{}) (returned func()) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.handlers == nil {
		s.handlers = map[backlog.Caller]*runningHandlers{}
	}
	running := s.handlers[c]
	if running == nil {
		running = &runningHandlers{returned: make(chan struct{})}
		s.handlers[c] = running
	}
	running.count++

	return func() {
		s.addRelease(freed)

		s.mu.Lock()
		defer s.mu.Unlock()
		close(running.returned)
		running.returned = make(chan struct{})
		running.count--
		if running.count == 0 {
			delete(s.handlers, c)
		}
	}
}

// addRelease tracks a release until freed is closed.
func (s *lateSlots) addRelease(freed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.releases == nil {
		s.releases = map[<-chan struct{}]struct{}{}
	}
	s.releases[freed] = struct{}{}

	go background.Run(func() {
		<-freed

		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.releases, freed)
		s.released++
	})
}

func (s *lateSlots) mark(c backlog.Caller) slotsMark {
	s.mu.Lock()
	defer s.mu.Unlock()

	m := slotsMark{released: s.released}
	if running := s.handlers[c]; running != nil {
		m.returned = running.returned
	}
	return m
}

// freedSince waits for the slots that are about to be freed, and reports whether any were since m.
func (s *lateSlots) freedSince(m slotsMark) bool {
	if m.returned != nil {
		select {
		case <-m.returned:
		case <-time.After(releaseWait):
		}
	}

	s.mu.Lock()
	pending := slices.Collect(maps.Keys(s.releases))
	released := s.released
	s.mu.Unlock()

	expired := time.After(nodes.CheckTime)
	for _, freed := range pending {
		select {
		case <-freed:
		case <-expired:
			return false
		}
	}
	return len(pending) > 0 || released != m.released
}
