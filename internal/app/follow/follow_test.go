package follow

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/auth"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/regional"
)

func TestWhatANodeKeeps(t *testing.T) {
	file := t.TempDir() + "/snapshot"
	start := func() *Follower {
		view := regional.NewView([]regional.Member{{Name: "n", Region: "a"}})
		f := New(Config{
			Snapshot: file, Tokens: &auth.TokenCache{}, View: func() *regional.View { return view },
			Limiter: regional.New(regional.Config{Region: "a", Node: "n", Store: regional.NewMemory(), Metrics: regional.NewMetrics(prometheus.NewRegistry())}),
		})
		f.restore(ReadSnapshot(file))
		return f
	}
	policies := func(revision string) []byte {
		return []byte(`{"revision":` + revision + `,"policies":[{"id":"p","key":["k"],"capacity":20,"refillPerDay":1,"onStoreFailure":"local"}]}`)
	}
	f := start()
	require.NoError(t, f.take(&weirv1.FollowResponse{Policies: policies("5"), Overrides: []byte(`[{"policy":"p","key":["x"],"numbers":{"unlimited":true}}]`), Shares: map[string]float64{"p": 0.4}}, true))
	f.save(t.Context())
	require.NoError(t, f.take(&weirv1.FollowResponse{Shares: map[string]float64{"p": 0.1}}, false))
	f.save(t.Context())

	f = start()
	// Whole regions may start without a coordinator: even parts would be more than the limit.
	assert.InDelta(t, 0.1, f.Limiter.Shares()["p"], 0)
	assert.Len(t, f.Limiter.Index().Overrides(), 1)
	// The database is lost, and begins anew while the node listens.
	require.NoError(t, f.take(&weirv1.FollowResponse{Policies: []byte(`{"revision":0}`)}, true))
	require.NoError(t, f.take(&weirv1.FollowResponse{Policies: policies("1")}, false))
	assert.Empty(t, f.Limiter.Index().Overrides())
}

func TestASilentCoordinatorIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		began := time.Now()
		var calls []string
		require.NoError(t, New(Config{Coordinators: []string{"a", "b"}}).follow(ctx, "lost", func(ctx context.Context, url string, heard func()) error {
			calls = append(calls, fmt.Sprint(url, " ", time.Since(began)))
			time.Sleep(10 * time.Second)
			heard()
			<-ctx.Done()
			return ctx.Err()
		}))
		assert.Equal(t, []string{"a 0s", "b 41s", "a 1m22s"}, calls)
	})
}

func TestTheAuditQueueIsBounded(t *testing.T) {
	q := auditQueue{dropped: prometheus.NewCounter(prometheus.CounterOpts{Name: "dropped_total", Help: "Dropped."})}
	for range 10_001 {
		q.add(policystore.AuditEntry{})
	}
	assert.Len(t, q.pending(), 10_000)
}

func TestASnapshotIsSyncedBeforeAndAfterItsRename(t *testing.T) {
	file := filepath.Join(t.TempDir(), "state", "snapshot")
	var synced []string
	require.NoError(t, (&Snapshot{Regions: []string{"a"}}).write(file, func(f *os.File) error {
		synced = append(synced, fmt.Sprint(filepath.Base(f.Name()), ReadSnapshot(file+".new").Regions, ReadSnapshot(file).Regions))
		return f.Sync()
	}))
	assert.Equal(t, []string{"snapshot.new[a] []", "state[] [a]"}, synced)

	require.ErrorIs(t, (&Snapshot{}).write(file, func(*os.File) error { return syscall.ENOSPC }), syscall.ENOSPC)
	assert.Equal(t, []string{"a"}, ReadSnapshot(file).Regions, "a failed write keeps the previous snapshot")
}
