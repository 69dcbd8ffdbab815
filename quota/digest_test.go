package quota_test

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/quota"
)

// Subjects displace each other's digests, share prefixes, and lie on both sides of the longest that is remembered.
func TestAKeyDoesNotDependOnEarlierRequests(t *testing.T) {
	policy := quota.Policy{
		ID: "p", Algorithm: quota.TokenBucket, Key: []string{"a", "b"}, OnStoreFailure: quota.Open,
		Numbers: quota.Numbers{Capacity: new(int64(1)), RefillPerSecond: 1},
	}
	index := quota.NewIndex(quota.Set{Policies: []quota.Policy{policy}}, nil)
	digest := func(value string) []byte {
		sum := sha256.Sum256(append([]byte{byte(len(value))}, value...))
		return sum[:8]
	}

	var callers sync.WaitGroup
	for seed := range uint64(4) {
		callers.Go(func() {
			random := rand.New(rand.NewPCG(seed, 1))
			value := func() string { return strings.Repeat(string(rune('a'+random.IntN(8))), random.IntN(80)) }
			for range 2000 {
				a := value()
				b := value()
				limit, _ := index.Limit("p", map[string]string{"a": a, "b": b})
				if !assert.Equal(t, fmt.Sprintf("rl:{%x}:p#%x", digest(a), digest(b)), limit.Key) {
					return
				}
			}
		})
	}
	callers.Wait()
}
