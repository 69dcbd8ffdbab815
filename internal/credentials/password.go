package credentials

import (
	"cmp"
	"log/slog"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/files"
)

// rereadEvery keeps a busy caller from reading a file for each use.
const rereadEvery = 250 * time.Millisecond

// Current returns a function that returns the content of the file --FLAG-file as it changes, as Value would.
// While the file cannot be read, it returns the last content, which is first until then.
// logger may be nil.
func Current(flag, file, first string, logger *slog.Logger) func() string {
	var (
		mu      sync.Mutex
		last    = first
		readAt  time.Time
		failing bool
	)
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(readAt) < rereadEvery {
			return last
		}
		readAt = time.Now()
		value, err := Value(flag, "", file)
		if err == nil {
			last = value
		} else if !failing {
			cmp.Or(logger, slog.Default()).Warn("cannot reread a secret; using the previous one", "error", files.Explain(err))
		}
		failing = err != nil
		return last
	}
}
