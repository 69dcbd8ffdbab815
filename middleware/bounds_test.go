package middleware

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// sizeRecorder keeps the number of checks in each message.
type sizeRecorder struct {
	checkStream
	sizes []int
}

func (r *sizeRecorder) Send(m *weirv1.CheckBatchRequest) error {
	r.sizes = append(r.sizes, len(m.GetChecks()))
	return nil
}

func TestMessagesOfAStreamAreBounded(t *testing.T) {
	for size, want := range map[int][]int{1: {1000, 100}, 512: {512, 512, 76}} {
		r := &sizeRecorder{}
		send(r, slices.Repeat([]*call{{size: size}}, 1100))
		assert.Equal(t, want, r.sizes)
	}
	_, err := (&Stream{}).Check(t.Context(), &weirv1.CheckRequest{Holder: strings.Repeat("x", 512<<10)})
	assert.ErrorContains(t, err, "too large")
}
