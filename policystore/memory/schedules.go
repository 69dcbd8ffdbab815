package memory

import (
	"context"

	"github.com/weirhq/weir/quota"
)

type scheduleID struct{ meter, key string }

type schedule struct {
	quota.Schedule
	position int64
}

// PutSchedule stores a schedule at the next position.
func (b *Backend) PutSchedule(_ context.Context, s quota.Schedule) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.position++
	b.schedules[scheduleID{s.Meter, s.Key}] = schedule{s, b.position}
	return nil
}

// Schedule returns a schedule, or nil.
func (b *Backend) Schedule(_ context.Context, meter, key string) (*quota.Schedule, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s, ok := b.schedules[scheduleID{meter, key}]; ok {
		return &s.Schedule, nil
	}
	return nil, nil
}

// ChangedSchedules lists what changed after a position.
func (b *Backend) ChangedSchedules(_ context.Context, after int64) (list []quota.Schedule, position int64, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range b.schedules {
		if s.position > after {
			list = append(list, s.Schedule)
		}
	}
	return list, b.position, nil
}
