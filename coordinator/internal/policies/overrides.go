package policies

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/naming"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// DecodeNumbers reads an override's numbers, which may be a rate. The store refuses an unknown policy.
func (e *Editor) DecodeNumbers(ctx context.Context, id string, object map[string]any) (quota.Numbers, error) {
	set, err := e.Store.Newest(ctx)
	if err != nil {
		return quota.Numbers{}, err
	}
	if policy := set.Policy(id); policy != nil {
		return policy.DecodeNumbers(object)
	}
	return quota.DecodeNumbers(object)
}

// ResolveKey orders attributes as a policy's key. It refuses those that the policy does not
// count by: in a policy that counts by plan, a customer would otherwise stand for their whole plan.
func (e *Editor) ResolveKey(ctx context.Context, id string, attributes map[string]string) (naming.Name, error) {
	set, err := e.Store.Newest(ctx)
	if err != nil {
		return naming.Name{}, err
	}

	p := set.Policy(id)
	if p == nil {
		return naming.Name{}, fmt.Errorf("%w: policy: there is no policy %.100q; weir policy list shows the ids", quota.ErrNotFound, id)
	}

	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if !slices.Contains(p.Key, name) {
			return naming.Name{}, fmt.Errorf("%w: attributes: policy %s counts by [%s]; remove %.100q, or name another policy",
				quota.ErrInvalid, id, strings.Join(p.Key, ", "), name)
		}
		if attributes[name] == "" {
			return naming.Name{}, fmt.Errorf("%w: attributes: %s is empty; give its value", quota.ErrInvalid, name)
		}
		pairs = append(pairs, name+"="+attributes[name])
	}
	return e.Names.Resolve(ctx, id, pairs)
}

// SetOverride sets or removes an override, whose key may hold digests.
func (e *Editor) SetOverride(ctx context.Context, o quota.Override, remove policystore.OverrideKind) (warnings []string, err error) {
	return e.setOverride(ctx, &o, remove)
}

// setOverride replaces the digests in the override's key.
func (e *Editor) setOverride(ctx context.Context, o *quota.Override, remove policystore.OverrideKind) (warnings []string, err error) {
	keys, err := e.overrideKeys(ctx)
	if err != nil {
		return nil, err
	}
	if o.Key, err = keys.reveal(ctx, *o); err != nil {
		return nil, err
	}
	p := keys.set.Policy(o.Policy)
	if err := keys.checkSealed(ctx, o); err != nil {
		return nil, err
	}
	overageWarnings := e.watchOverage(ctx, p, o.Key)
	warnings, err = e.Store.ChangeOverride(ctx, *o, remove)
	if err == nil {
		warnings = slices.Concat(warnings, overageWarnings(), e.unreached(ctx, p, o.Key))
	}
	return slices.Concat(warnings, keys.literalPairs(o), keys.missWarnings(ctx, o), keys.rotationWarnings(ctx, o)), err
}

// Listed is an override in a list.
type Listed struct {
	quota.Override
	// Customer is the key with digests in place of its secrets.
	Customer []string
}

// ListOverrides lists one page of the overrides in force. Unless seesSecrets is set, the
// keys hold digests, and neither the search nor the order gives a secret away.
func (e *Editor) ListOverrides(ctx context.Context, q policystore.OverrideQuery, seesSecrets bool) (list []Listed, more bool, err error) {
	keys, err := e.overrideKeys(ctx)
	if err != nil {
		return nil, false, err
	}
	found, more, err := keys.find(ctx, q, seesSecrets)
	for _, o := range found {
		customer := keys.namer.Meaning(ctx, o.Policy, len(o.Key)).Show(o.Key)
		if !seesSecrets {
			o = withKey(o, customer)
		}
		list = append(list, Listed{o, customer})
	}
	return list, more, err
}

func withKey(o quota.Override, key []string) quota.Override {
	o.Key = key
	if o.Standing != nil {
		o.Standing = new(withKey(*o.Standing, key))
	}
	return o
}

// SearchOverrides finds overrides as ListOverrides does for a viewer. The keys hold real values, which the caller must hide.
func (e *Editor) SearchOverrides(ctx context.Context, q policystore.OverrideQuery) (list []quota.Override, more bool, err error) {
	if !searchesText(q) {
		return e.Store.FindOverrides(ctx, q)
	}
	keys, err := e.overrideKeys(ctx)
	if err != nil {
		return nil, false, err
	}
	q, err = e.Store.WithNamedCustomers(ctx, q)
	if err != nil {
		return nil, false, err
	}
	return keys.searchForViewer(ctx, q)
}
