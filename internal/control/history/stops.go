package history

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"
)

// maxJudged bounds the silences that are judged in a minute, since each reads days of history.
const maxJudged = 100

// Stream is the checks of one policy in all regions or, with activity.Total, those of one region.
type Stream struct{ Policy, Region string }

// Stop is a stream that had steady traffic, and unexpectedly has none.
type Stop struct {
	Stream
	// Since is the end of its last minute with checks, and PerMinute its rate before that.
	Since     time.Time
	PerMinute int64
	// Lacking are the attributes that a policy needs and that checks no longer have.
	// Added are those that checks have had only since then.
	Lacking, Added []string

	// due is when the silence has outlasted the stream's usual pauses.
	due time.Time
}

// Stops returns the streams that have stopped, busiest first, while Run runs. It needs no query.
func (h *History) Stops() []Stop {
	if stops := h.stops.Load(); stops != nil {
		return *stops
	}
	return nil
}

// stopFinder judges each silence once. Its verdicts follow from the store, so coordinators agree.
type stopFinder struct {
	history *History
	// until, revision and activeSince are those of the last examination.
	until       time.Time
	revision    int64
	activeSince map[string]time.Time
	// verdicts holds nil for an ordinary silence.
	verdicts map[Stream]*Stop
}

// examine looks at each minute once. After an error, the last stops remain.
func (f *stopFinder) examine(ctx context.Context) error {
	until := ReportedUntil()
	if until.Equal(f.until) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	e, err := f.history.newExamination(ctx, until)
	if err != nil {
		return err
	}
	silent, err := e.silentStreams(ctx)
	if err != nil {
		return err
	}

	// After a break, a stream may have resumed and stopped again. A drain may explain a stop.
	if until.Sub(f.until) > silence || !maps.EqualFunc(f.activeSince, e.activeSince, time.Time.Equal) {
		f.verdicts = map[Stream]*Stop{}
	}
	maps.DeleteFunc(f.verdicts, func(s Stream, _ *Stop) bool { return silent[s] == 0 })
	if f.revision != e.set.Revision { // a deleted policy may explain the stop of a region
		maps.DeleteFunc(f.verdicts, func(s Stream, stop *Stop) bool { return s.Region != "" && stop != nil })
	}
	f.until = until
	f.revision = e.set.Revision
	f.activeSince = e.activeSince

	var stops []Stop
	budget := maxJudged
	for _, s := range busiestFirst(silent) {
		if _, judged := f.verdicts[s]; !judged && budget > 0 && e.merge(s, time.Minute, e.recent).confirmsSilence() {
			budget--
			verdict, err := e.judge(ctx, s)
			if err != nil {
				return err
			}
			f.verdicts[s] = verdict
		}
		if stop := f.verdicts[s]; stop != nil && !until.Before(stop.due) {
			stops = append(stops, *stop)
		}
	}
	f.history.stops.Store(&stops)
	return nil
}

func busiestFirst(checks map[Stream]int64) []Stream {
	return slices.SortedFunc(maps.Keys(checks), func(a, b Stream) int {
		return cmp.Or(cmp.Compare(checks[b], checks[a]), cmp.Compare(a.Policy, b.Policy), cmp.Compare(a.Region, b.Region))
	})
}
