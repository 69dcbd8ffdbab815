package spread

import "github.com/weirhq/weir/regional/internal/records/queue"

const SyncDelay = syncDelay

func (s *Spreader) Syncs() *queue.Queue    { return s.syncs }
func (s *Spreader) Routines() *queue.Queue { return s.routine }

// WithRecords returns the queues whose jobs can hold a record.
func (s *Spreader) WithRecords() []*queue.Queue {
	return []*queue.Queue{s.unbounded, s.firsts, s.syncs, s.reports}
}
