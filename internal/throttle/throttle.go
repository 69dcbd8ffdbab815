// Package throttle limits warnings that every request could trigger.
package throttle

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Log writes each message at most once a minute. The zero value is ready, and safe for concurrent use.
type Log struct {
	mu      sync.Mutex
	written map[string]time.Time
}

// Warn is slog.WarnContext for a constant message.
func (l *Log) Warn(ctx context.Context, message string, args ...any) {
	if l.due(message) {
		slog.WarnContext(ctx, message, args...)
	}
}

func (l *Log) due(message string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.written[message]) < time.Minute {
		return false
	}
	if l.written == nil {
		l.written = map[string]time.Time{}
	}
	l.written[message] = time.Now()
	return true
}
