package lua

import (
	"context"
	_ "embed" // for the script
	"fmt"

	"github.com/weirhq/weir/internal/model/extra"
	"github.com/weirhq/weir/quota"
)

// These keys are placed like markerKey, and last as long.
const (
	clustersKey = "rl:{weir.clusters}"
	// Redis may still hold marks of 0.8.0 under rl:{weir.sources}, so do not reuse that key.
	sourcesKey = "rl:{weir.policies}"
)

//go:embed clusters.lua
var clustersLua string

// marksIn returns the marks under a key. They bypass the circuit breaker.
func (s *Store) marksIn(key string) extra.Marks {
	return func(ctx context.Context, own string) ([]string, error) {
		marks, err := s.client.Direct.Eval(ctx, clustersLua, []string{key}, own, markerTTL.Milliseconds()).StringSlice()
		if err != nil {
			return nil, fmt.Errorf("redis: %w: %w", quota.ErrUnavailable, err)
		}
		return marks, nil
	}
}
