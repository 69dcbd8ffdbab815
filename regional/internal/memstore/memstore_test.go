package memstore_test

import (
	"fmt"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/memstore"
)

func take(tb testing.TB, m *memstore.Store, e quota.Entry) quota.Result {
	tb.Helper()
	results, _ := m.Take(tb.Context(), []quota.Entry{e})
	return results[0][0]
}

func subject(i int) string { return fmt.Sprintf("rl:{%016x}:api-free#whole", i) }

func bucket(i int) quota.Entry {
	return quota.Entry{Key: subject(i), Capacity: 20, Refill: 1e-3, Cost: 1}
}

func logEntry(i, member int) quota.Entry {
	return quota.Entry{Key: subject(i), Capacity: 1e6, Window: time.Hour, Cost: 1, Member: fmt.Sprintf("%026d", member)}
}

func heap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestAFloodOfKeysKeepsTheStoreBounded(t *testing.T) {
	m := memstore.New()
	for i := range 1_000_100 {
		take(t, m, quota.Entry{Key: strconv.Itoa(i), Capacity: 1, Cost: 1})
	}
	_, evicted := m.Size()
	assert.Equal(t, int64(100), evicted)
}

func TestAFullStoreKeepsToItsBytesAndRemembersAnAbuser(t *testing.T) {
	const bound = 8 << 20
	for name, flood := range map[string]func(m *memstore.Store, i int){
		"buckets":            func(m *memstore.Store, i int) { take(t, m, bucket(i)) },
		"logs of one entry":  func(m *memstore.Store, i int) { take(t, m, logEntry(i, i)) },
		"logs of ten":        func(m *memstore.Store, i int) { take(t, m, logEntry(i/10, i)) },
		"logs of a thousand": func(m *memstore.Store, i int) { take(t, m, logEntry(i/1000, i)) },
		"logs of other nodes": func(m *memstore.Store, i int) {
			m.Charge(quota.Entry{Key: subject(i / 10), Capacity: 1e6, Window: time.Hour, Cost: 3}, 0)
		},
	} {
		before := heap()
		m := memstore.NewBounded(bound, nil)
		abuser := quota.Entry{Key: "abuser", Capacity: 5, Refill: 1e-3, Cost: 5}
		require.True(t, take(t, m, abuser).OK)
		for i := range 150_000 {
			flood(m, i)
		}
		assert.InDelta(t, 0.8*bound, heap()-before, 0.2*bound, name)
		bytes, evicted := m.Size()
		assert.InEpsilon(t, bound, bytes, 0.05, name)
		assert.Positive(t, evicted, name)
		assert.False(t, take(t, m, abuser).OK, name)
	}
}

// More members end at once than one call removes.
func TestEndedMembersOfALongLogDoNotCount(t *testing.T) {
	m := memstore.NewStopped(time.Now())
	e := quota.Entry{Key: "k", Capacity: 2000, Window: time.Minute, Cost: 1}
	for i := range 2000 {
		e.Member = strconv.Itoa(i)
		require.True(t, take(t, m, e).OK)
		m.Advance(10 * time.Millisecond)
	}
	m.Advance(55 * time.Second) // members 0 to 1500 have ended
	e.Capacity = 400
	e.Member = "1500"
	assert.Equal(t, quota.Result{Left: -99, Wait: time.Second}, take(t, m, e))
	e.Member = "1501"
	assert.Equal(t, quota.Result{OK: true, Left: -99}, take(t, m, e), "a renewal")
}

// The ratio should stay near 1.
func BenchmarkDenialOfALongLog(b *testing.B) {
	nanos := map[int]float64{}
	for _, size := range []int{10, 100_000} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			m := memstore.New()
			for i := range size {
				take(b, m, logEntry(0, i))
			}
			denied := []quota.Entry{logEntry(0, size)}
			denied[0].Capacity = float64(size / 2)
			for b.Loop() {
				_, _ = m.Take(b.Context(), denied)
			}
			nanos[size] = float64(b.Elapsed()) / float64(b.N)
			b.ReportMetric(nanos[size]/nanos[10], "ratio")
		})
	}
}
