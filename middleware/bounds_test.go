package middleware

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/test/testenv/simtime"
)

func TestAFullBacklogRefusesTheLongestQueueThatWasJustDenied(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		b := &backlog{waiting: newTurns()}
		customer := caller{"home", "anna"}
		b.waiting.add(&waiter{caller: customer})
		for i := range denialsInARow {
			b.waiting.add(&waiter{caller: caller{"flood", strconv.Itoa(i)}})
		}
		dropped := func() string {
			w, _ := b.excess(&waiter{caller: caller{address: "newcomer"}})
			return w.address
		}
		assert.Equal(t, "newcomer", dropped())
		b.recordAnswer(customer, denied)
		for range denialsInARow {
			assert.Equal(t, "home", dropped())
			b.recordAnswer(caller{"flood", "invented"}, denied)
		}
		assert.Equal(t, "flood", dropped())
		time.Sleep(deniedFor + 1)
		assert.Equal(t, "newcomer", dropped())

		for b.waiting.size > 0 {
			b.waiting.next()
		}
		assert.Empty(t, b.waiting.addresses)
		assert.Empty(t, b.waiting.checks)
	})
}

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
