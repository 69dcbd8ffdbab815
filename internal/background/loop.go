package background

import (
	"context"
	"log/slog"
	"time"
)

// Sleep pauses for d. It returns false, early, when ctx ends.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Every runs a job after each pause until ctx ends. A panic ends only that run.
func Every(ctx context.Context, pause time.Duration, job func()) {
	for Sleep(ctx, pause) {
		Run(job)
	}
}

// Repeat is Every for a job that also runs at once and can fail. It logs the first of a series of failures.
func Repeat(ctx context.Context, name string, pause time.Duration, job func(context.Context) error) {
	failing := false
	attempt := func() {
		err := job(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			slog.Warn("background job failed and will be retried", "job", name, "error", err)
		}
		failing = err != nil
	}
	Run(attempt)
	Every(ctx, pause, attempt)
}

// Run runs a job in this goroutine. A panic is logged and counted, and ends only the job.
func Run(job func()) {
	defer Recover()
	job()
}
