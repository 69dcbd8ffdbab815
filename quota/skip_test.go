package quota_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
)

func TestIndexSkipsWhatANewerVersionWrote(t *testing.T) {
	type snapshot struct {
		Set       quota.Set        `json:"set"`
		Overrides []quota.Override `json:"overrides"`
	}
	text := []byte(`{"set": {"revision": 1, "policies": [
		{"id": "algorithm", "algorithm": "leaky", "capacity": 1},
		{"id": "choice", "scope": "zonal", "capacity": 1},
		{"window": "1 fortnight", "id": "duration", "algorithm": "sliding-log", "limit": 1},
		{"id": "field", "capacity": 1, "onlyOn": "Monday"},
		{"id": "good", "key": ["k"], "capacity": 5},
		{"id": "numbers", "algorithm": "concurrency"},
		{"id": "type", "capacity": {"min": 1}}]},
		"overrides": [{"policy": "good", "key": ["a"], "numbers": {"capacity": 9, "boost": 2}}]}`)
	for range 2 { // as received, then as read back from the snapshot
		var s snapshot
		require.NoError(t, json.Unmarshal(text, &s))
		x := quota.NewIndex(s.Set, s.Overrides)
		var ids []string
		for _, skipped := range x.Skipped() {
			ids = append(ids, skipped.ID)
		}
		require.Equal(t, []string{"algorithm", "choice", "duration", "field", "good", "numbers", "type"}, ids)
		require.Contains(t, x.Skipped(), quota.Skipped{ID: "good", Reason: `override: unknown field "boost"`})
		limits := x.Resolve(map[string]string{"k": "a"})
		require.Len(t, limits, 1)
		require.EqualValues(t, 5, limits[0].Capacity)
		_, ok := x.Limit("numbers", nil)
		require.False(t, ok)
		var err error
		text, err = json.Marshal(snapshot{x.Set(), x.Overrides()})
		require.NoError(t, err)
	}
}
