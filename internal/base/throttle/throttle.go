// Package throttle limits log lines that every request or every retry could trigger.
package throttle

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/logs"
)

// Log writes each message at most once a minute. The zero value is ready, and safe for concurrent use.
type Log struct {
	mu      sync.Mutex
	written map[string]line
}

// line is the last that was written for a message.
type line struct {
	at    time.Time
	cause string
}

// Warn is slog.WarnContext for a constant message.
func (l *Log) Warn(ctx context.Context, message string, args ...any) {
	l.WarnTo(ctx, nil, message, args...)
}

// WarnTo is Warn with a logger. Nil is the default one.
func (l *Log) WarnTo(ctx context.Context, logger *slog.Logger, message string, args ...any) {
	if l.due(message, "") {
		logs.To(logger).WarnContext(ctx, message, args...)
	}
}

// Due reports whether the caller should write a message now. It is for code without a context.
func (l *Log) Due(message string) bool { return l.due(message, "") }

// ErrorTo logs a constant message with an error, and at once if the error has changed.
// It is for files that an operator is correcting.
func (l *Log) ErrorTo(ctx context.Context, logger *slog.Logger, message string, err error) {
	if cause := strings.ReplaceAll(err.Error(), "\n", "; "); l.due(message, cause) {
		logs.To(logger).ErrorContext(ctx, message, "error", cause)
	}
}

func (l *Log) due(message, cause string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last := l.written[message]; last.cause == cause && time.Since(last.at) < time.Minute {
		return false
	}
	if l.written == nil {
		l.written = map[string]line{}
	}
	l.written[message] = line{time.Now(), cause}
	return true
}
