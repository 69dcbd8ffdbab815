package postgres_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/coordinator"
	"github.com/weirhq/weir/coordinator/postgres"
)

// BenchmarkRebalance times one look at 150 nodes that have demand for every policy.
// As in production, a tenth of them have reported since the last look.
func BenchmarkRebalance(b *testing.B) {
	for _, policies := range []int{1000, 5000} {
		b.Run(strconv.Itoa(policies), func(b *testing.B) {
			s := postgres.New(open(b))
			demand := map[string]float64{}
			limits := map[string]coordinator.Limit{}
			for i := range policies {
				id := fmt.Sprintf("policy-%05d", i)
				demand[id] = rand.Float64()
				limits[id] = coordinator.Limit{Refill: 1}
			}

			view := coordinator.View{Lately: map[string]bool{}}
			for i := range 150 {
				view.Living = append(view.Living, coordinator.Node{Region: strconv.Itoa(i % 3), Name: strconv.Itoa(i)})
			}
			report := func(nodes []coordinator.Node) {
				for _, n := range nodes {
					require.NoError(b, s.Report(b.Context(), n, demand))
				}
			}
			look := func() (locked time.Duration) {
				require.NoError(b, s.Update(b.Context(), func(state coordinator.State) (coordinator.Changes, error) {
					defer func() { locked = time.Since(state.Now) }()
					return coordinator.Rebalance(state, limits, view, time.Hour), nil
				}))
				return locked
			}

			report(view.Living)
			longest := look()
			for b.Loop() {
				b.StopTimer()
				report(view.Living[:15])
				b.StartTimer()
				longest = max(longest, look())
			}
			b.ReportMetric(float64(longest.Milliseconds()), "max-ms-locked")
		})
	}
}
