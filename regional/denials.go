package regional

import (
	"log/slog"
	"sync"
	"time"
)

const (
	// logEvery is how long denials are collected for the log.
	logEvery = 10 * time.Second
	// maxLines for so long, so that a flood of denials is no flood of lines.
	maxLines = 100
)

// denials are those that the log does not have yet.
type denials struct {
	mu    sync.Mutex
	lines map[denial]int
	more  int // found no line
}

// denial is a line of the log, but for how often.
type denial struct {
	policy, key, source string
	revision            int64
}

// deny notes who was denied, and by what.
func (l *Limiter) deny(a Answer) {
	d := &l.denials
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lines == nil {
		d.lines = map[denial]int{}
		time.AfterFunc(logEvery, l.logDenials)
	}
	for i := range a.Verdicts {
		v := &a.Verdicts[i]
		line := denial{v.Policy.ID, v.Key, v.Source, a.Revision}
		switch {
		case v.Allowed:
		case d.lines[line] == 0 && len(d.lines) == maxLines:
			d.more++
		default:
			d.lines[line]++
		}
	}
}

func (l *Limiter) logDenials() {
	d := &l.denials
	d.mu.Lock()
	lines, more := d.lines, d.more
	d.lines, d.more = nil, 0
	d.mu.Unlock()
	for line, times := range lines {
		slog.Info("denied", "policy", line.policy, "key", line.key, "times", times, "region", l.Region, "revision", line.revision, "source", line.source)
	}
	if more > 0 {
		slog.Info("denied further keys that are not logged individually", "times", more, "region", l.Region)
	}
}
