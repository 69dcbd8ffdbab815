package lua

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
)

const (
	// maxBackground is the most commands of one background job that a check finds ahead of it.
	maxBackground = 16
	// Jobs that may spread their work add maxRiders commands to each pipeline that a check sends anyway. A pipeline costs more
	// than several commands, so those that still wait after rideWait share one. A job stops spreading after maxSpread.
	maxRiders = 4
	rideWait  = 16 * time.Millisecond
	maxSpread = 300 * time.Millisecond
	// rideGap separates those pipelines when several jobs wait.
	rideGap = 4 * time.Millisecond
)

// job is one patient command for each of many keys. Commands are built and read a few at a time, which spreads the node's work too.
type job struct {
	size    int
	key     func(i int) string
	command func(i int) []any
	// done is called concurrently for different shards.
	done func(i int, c *call)
}

// doInBackground runs a job on all shards at once, so that a shard that hangs costs one timeout.
func (s *Store) doInBackground(ctx context.Context, j job) {
	byShard := map[*shard][]int{}
	for i := range j.size {
		sh := s.shardOf(ctx, j.key(i))
		byShard[sh] = append(byShard[sh], i)
	}
	background.Parallel(slices.Collect(maps.Values(byShard)), func(_ int, positions []int) { s.doInTurn(ctx, j, positions) })
}

// doInTurn runs the commands of one shard. After a few that all failed, the rest get the same error.
func (s *Store) doInTurn(ctx context.Context, j job, positions []int) {
	var outage error
	for began := time.Now(); len(positions) > 0; {
		rides := report.Spreads(ctx) && time.Since(began) < maxSpread
		few := make([]*call, min(maxBackground, len(positions)))
		for n := range few {
			few[n] = newCall(ctx, j.key(positions[n]), j.command(positions[n])...)
			few[n].patient, few[n].rides, few[n].err = true, rides, outage
		}
		if outage == nil && s.do(ctx, few...) != nil && !slices.ContainsFunc(few, func(c *call) bool { return c.err == nil }) {
			outage = few[0].err
		}
		for n, c := range few {
			j.done(positions[n], c)
		}
		positions = positions[len(few):]
	}
}

// addRiderLocked has a call wait for a pipeline of other calls.
func (s *shard) addRiderLocked(c *call) {
	s.riders = append(s.riders, c)
	if s.ride == nil {
		s.ride = time.AfterFunc(rideWait, s.sendRiders)
	} else if len(s.riders) == 1 {
		s.ride.Reset(rideWait)
	}
}

// sendRiders is for riders that no check has taken along.
func (s *shard) sendRiders() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.riders) > 0 {
		s.ride.Reset(rideGap)
		s.boardRidersLocked(maxBackground)
		s.startLocked()
	}
}

func (s *shard) boardRidersLocked(most int) {
	n := min(most, len(s.riders))
	s.waiting = append(s.waiting, s.riders[:n]...)
	s.riders = slices.Delete(s.riders, 0, n)
	if len(s.riders) == 0 {
		s.ride.Stop()
	}
}
