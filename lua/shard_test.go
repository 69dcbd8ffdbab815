package lua

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAPipelineIsBounded(t *testing.T) {
	s := &shard{store: &Store{deadline: time.Hour}, waiting: slices.Repeat([]*call{{}}, 300)}
	assert.Equal(t, []int{256, 44}, []int{len(s.next()), len(s.next())})
	s.look.Stop()
}
