package lua

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAPipelineIsBounded(t *testing.T) {
	s := &shard{store: &Store{deadline: time.Hour}, waiting: slices.Repeat([]*call{{}}, 300)}
	for _, want := range []int{256, 44} {
		s.underWay = &pipeline{}
		assert.Len(t, s.next().calls, want)
	}
	s.look.Stop()
}
