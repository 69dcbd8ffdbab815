package bounded_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/internal/base/bounded"
)

func TestAMapKeepsTwoGenerations(t *testing.T) {
	m := bounded.Map[int, int]{Size: 3}
	for i := range 10 {
		m.Set(i, i)
	}
	m.Set(7, 70)
	assert.ElementsMatch(t, []int{6, 70, 8, 9}, m.Values())

	m.Age()
	assert.ElementsMatch(t, []int{70, 9}, m.Values())
}
