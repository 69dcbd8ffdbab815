package usage

import (
	"context"
	"sync"
	"time"

	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// indexLifetime is well below the day for which the policy store remembers removed overrides.
const indexLifetime = time.Hour

// indexCache saves reading every customer's override for each grant.
type indexCache struct {
	mu       sync.Mutex
	index    *quota.Index
	built    time.Time
	position int64 // of the last override in index
}

// current returns the policies and overrides in force.
func (c *indexCache) current(ctx context.Context, policies *policystore.Store) (*quota.Index, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	set, err := policies.Newest(ctx)
	if err != nil {
		return nil, err
	}
	if c.index == nil || c.index.Set().Revision != set.Revision || time.Since(c.built) > indexLifetime {
		c.index, c.built, c.position = quota.NewIndex(set, nil), time.Now(), 0
	}
	changed, position, err := policies.ChangedOverrides(ctx, c.position)
	if err != nil {
		return nil, err
	}
	c.index.Override(changed)
	c.position = position
	return c.index, nil
}
