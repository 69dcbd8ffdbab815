package control

import (
	"context"

	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// SearchOverrides finds overrides as ListOverrides does for a viewer. The keys hold real values, which the caller must hide.
func (p Policies) SearchOverrides(ctx context.Context, q policystore.OverrideQuery) (list []quota.Override, more bool, err error) {
	if q.Search == "" || quota.IsDigest(q.Search) {
		return p.Store.FindOverrides(ctx, q)
	}
	keys, err := p.overrideKeys(ctx)
	if err != nil {
		return nil, false, err
	}
	return keys.searchForViewer(ctx, q)
}
