package regional_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/regional"
)

func TestEveryNodeNoticesThatAPartitionHasEnded(t *testing.T) {
	during := map[string]regional.Request{
		"after a check whose sync another node retries": {Attributes: customer, Cost: 1},
		"after a look": {Attributes: customer, Look: true},
	}

	for name, request := range during {
		t.Run(name, func(t *testing.T) {
			withLedger(t, monthly(90, "onStoreFailure: closed"), func(t *testing.T, w *world, _ *ledger) {
				require.Equal(t, 3, w.passing(t, 3, w.names...))
				time.Sleep(10 * time.Second)

				w.silence("c")
				for _, node := range w.nodes["c"] {
					_, err := node.Check(t.Context(), request)
					require.NoError(t, err)
					time.Sleep(20 * time.Second)
				}
				w.silence("")
				time.Sleep(10 * time.Second)

				answer, err := w.nodes["c"][0].Check(t.Context(), regional.Request{Attributes: customer, Cost: 80})
				require.NoError(t, err)
				assert.True(t, answer.Allowed)
			})
		})
	}
}

// Nodes that disagree on which regions answer choose different deciders, whose charges deny each other.
func TestTheLastUnitIsAdmittedAfterAPartition(t *testing.T) {
	for _, cutOff := range []string{"a", "b", "c"} {
		t.Run(cutOff, func(t *testing.T) {
			withLedger(t, monthly(90, "onStoreFailure: closed"), func(t *testing.T, w *world, l *ledger) {
				require.Equal(t, 89, w.passing(t, 89, w.names...))
				time.Sleep(10 * time.Second)

				w.silence(cutOff)
				for _, region := range w.names {
					for _, node := range w.nodes[region] {
						answer, err := node.Check(t.Context(), regional.Request{Attributes: customer, Cost: 1})
						require.NoError(t, err)
						require.False(t, answer.Allowed)
						time.Sleep(10 * time.Second)
					}
				}
				w.silence("")
				time.Sleep(10 * time.Second)

				w.each(func(node *regional.Limiter) {
					go func() {
						_, err := node.Check(t.Context(), regional.Request{Attributes: customer, Cost: 1})
						assert.NoError(t, err)
					}()
				})
				assert.Equal(t, 90, l.billed())
			})
		})
	}
}
