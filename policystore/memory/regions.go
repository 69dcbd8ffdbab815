package memory

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weirhq/weir/policystore"
)

// Regions lists all by name.
func (b *Backend) Regions(context.Context) ([]policystore.Region, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.SortedFunc(maps.Values(b.regions), func(a, b policystore.Region) int { return strings.Compare(a.Name, b.Name) }), nil
}

// PutRegion adds a region or replaces it.
func (b *Backend) PutRegion(_ context.Context, r policystore.Region) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.regions[r.Name] = r
	return nil
}
