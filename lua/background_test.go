package lua

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/internal/test/testenv/simtime"
)

func TestBackgroundCommandsRideBehindChecksAFewAtATime(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		s := &shard{store: &Store{deadline: time.Hour}, underWay: &pipeline{}}
		send := func() (calls []*call) { // in place of the shard's goroutine
			p := s.next()
			s.mu.Lock()
			defer s.mu.Unlock()
			s.underWay = &pipeline{}
			if p != nil {
				calls = p.calls
			}
			return calls
		}
		var riders []*call
		for i := range 16 {
			riders = append(riders, &call{key: string(rune('a' + i)), rides: true})
			s.add(riders[i])
		}
		assert.Empty(t, send(), "riders start no pipeline")
		for few := range slices.Chunk(riders[:8], 4) {
			time.Sleep(5 * time.Millisecond)
			check := &call{}
			s.add(check)
			assert.Equal(t, append([]*call{check}, few...), send())
		}
		time.Sleep(7 * time.Millisecond)
		assert.Equal(t, riders[8:], send(), "checks do not postpone the rest")
	})
}
