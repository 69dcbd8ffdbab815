package quota_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
)

// What a request meets depends on nothing but the policies and its attributes, and
// every key stands for one policy and one list of values, whatever bytes they hold.
func TestResolve(t *testing.T) {
	type counted struct {
		policy quota.Policy
		values string
	}
	owners, keys, slots := map[string]string{}, map[string]string{}, map[string]string{} // of all runs
	rapid.Check(t, func(t *rapid.T) {
		names := rapid.SampledFrom([]string{"a", "b", "c"})
		values := rapid.SampledFrom([]string{"", "x", "x:x", "xx", "{", "}", "{}", "x{x}", "\x00", "ä", "\xff", "x*"})
		policies := rapid.SliceOfNDistinct(rapid.Custom(func(t *rapid.T) quota.Policy {
			p := quota.Policy{
				ID: rapid.StringMatching(`[a:/-]{1,3}`).Draw(t, "id"), Algorithm: rapid.SampledFrom([]string{quota.TokenBucket, quota.SlidingLog, quota.Concurrency}).Draw(t, "algorithm"),
				Match: rapid.MapOfN(names, rapid.SampledFrom([]string{"", "x", "x*", "*", "ä"}), 0, 2).Draw(t, "match"),
				Key:   rapid.SliceOfN(names, 0, 3).Draw(t, "key"),
			}
			p.Capacity, p.Limit = new(int64), new(int64)
			return p
		}), 1, 6, func(p quota.Policy) string { return p.ID }).Draw(t, "policies")
		attributes := rapid.MapOfN(names, values, 0, 3).Draw(t, "attributes")

		want := map[string]counted{}
		for _, p := range policies {
			matches := true
			for name, pattern := range p.Match {
				v := attributes[name]
				prefix, wild := strings.CutSuffix(pattern, "*")
				matches = matches && (v == pattern && !wild || wild && v != "" && strings.HasPrefix(v, prefix))
			}
			if matches {
				c := counted{policy: p}
				for _, name := range p.Key {
					c.values += fmt.Sprintf("%q,", attributes[name])
				}
				want[p.ID] = c
			}
		}
		for range 2 {
			got := quota.NewIndex(quota.Set{Policies: policies}, nil).Resolve(attributes)
			if len(got) != len(want) || !slices.IsSortedFunc(got, func(a, b quota.Limit) int { return strings.Compare(a.Policy.ID, b.Policy.ID) }) {
				t.Fatalf("%v meet %v, want %v", attributes, got, want)
			}
			for _, l := range got {
				c, ok := want[l.Policy.ID]
				if !ok {
					t.Fatalf("%v do not match %+v", attributes, l.Policy)
				}
				owner := fmt.Sprint(c.policy.ID, " ", c.policy.Algorithm, " ", c.values)
				if other, key := owners[l.Key], keys[owner]; other != "" && other != owner || key != "" && key != l.Key {
					t.Fatalf("%s is the key of %s, and %s that of %s", l.Key, other, key, owner)
				}
				owners[l.Key], keys[owner] = owner, l.Key
				if len(c.policy.Key) > 0 { // the first value decides the slot
					first := fmt.Sprintf("%q", attributes[c.policy.Key[0]])
					if slot := slots[first]; slot != "" && slot != quota.Slot(l.Key) {
						t.Fatalf("%s is not in slot %s, as others that count %s first", l.Key, slot, first)
					}
					slots[first] = quota.Slot(l.Key)
				}
				if strings.Count(l.Key, "{") != 1 || strings.Count(l.Key, "}") != 1 || quota.Slot(l.Key) == "" {
					t.Fatalf("%s has no clear slot", l.Key)
				}
			}
			slices.Reverse(policies)
		}
	})
}

func TestEachAPIKeyIsCounted(t *testing.T) {
	x := index(t, "[&p { id: a, key: apiKey, capacity: 0, onStoreFailure: open }, { <<: *p, id: b, key: ip }]")
	both, second := map[string]string{"apiKey": "1", quota.OtherAPIKeys: "2"}, map[string]string{"apiKey": "2"}
	limits, alone := x.Resolve(both), x.Resolve(second)[0]
	require.Len(t, limits, 3)
	require.Equal(t, alone.Key, limits[1].Key)
	require.Equal(t, alone.Customer(second), limits[1].Customer(both))
}

func TestTheNumbersOfABucketKeyFollowItsOverride(t *testing.T) {
	policies, err := quota.Parse([]byte("- { id: p, key: [k, route], capacity: 10, refillPerSecond: 1, onStoreFailure: open }"))
	require.NoError(t, err)

	larger := &quota.Numbers{Capacity: new(int64(50)), RefillPerSecond: 5}
	index := quota.NewIndex(quota.Set{Policies: policies}, []quota.Override{
		{Policy: "p", Key: []string{"raised", "/"}, Numbers: larger},
		{Policy: "p", Key: []string{"expired", "/"}, Numbers: larger, Expires: time.Now().Add(-time.Hour)},
	})

	for _, generations := range []map[string]string{nil, {"p": "7"}} {
		index.Generations = generations
		for customer, want := range map[string]int64{"plain": 10, "raised": 50, "expired": 10} {
			limit, _ := index.Limit("p", map[string]string{"k": customer, "route": "/"})
			require.Equal(t, want, *index.BucketNumbers("p", limit.Key).Capacity, limit.Key)
		}
	}
	require.Nil(t, index.BucketNumbers("unknown", ""))
}
