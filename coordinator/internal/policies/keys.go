package policies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/base/paging"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// overrideKeys converts between the keys of overrides and the form in which they are shown.
type overrideKeys struct {
	*Editor
	set   quota.Set
	namer *KeyNamer
}

func (e *Editor) overrideKeys(ctx context.Context) (overrideKeys, error) {
	set, err := e.Store.Newest(ctx)
	return overrideKeys{e, set, NewKeyNamer(e.Store, set)}, err
}

// secret reports whether a value of a key is secret.
func (k overrideKeys) secret(ctx context.Context, o *quota.Override, i int) bool {
	return k.namer.Meaning(ctx, o.Policy, len(o.Key)).Hides(o.Key, i)
}

// stored returns the value of a stored override that has a digest, if there is one.
func (k overrideKeys) stored(ctx context.Context, policy, digest string) (value string, ok bool, err error) {
	found, _, err := k.Store.FindOverrides(ctx, policystore.OverrideQuery{Policy: policy, Search: digest, Limit: 1})
	for _, o := range found {
		for _, value := range o.Key {
			if value == digest || keyhash.OfStored(value).String() == digest {
				return value, true, nil
			}
		}
	}
	return "", false, err
}

// reveal returns a key with the values of its digests. It returns quota.ErrNotFound for an unknown digest of a secret.
func (k overrideKeys) reveal(ctx context.Context, o quota.Override) ([]string, error) {
	key := slices.Clone(o.Key)
	for i, digest := range o.Key {
		if !quota.IsDigest(digest) {
			continue
		}
		value, known, err := k.stored(ctx, o.Policy, digest)
		if err == nil && !known && k.secret(ctx, &o, i) {
			value, err = k.Names.Value(ctx, digest)
		}
		if err != nil {
			return nil, err
		}
		key[i] = cmp.Or(value, digest)
	}
	return key, nil
}

// checkSealed refuses a new override with a sealed value from another one, if that value's hash covers further attributes.
func (k overrideKeys) checkSealed(ctx context.Context, o *quota.Override) error {
	p := k.set.Policy(o.Policy)
	if p == nil || o.Numbers == nil || len(o.Key) <= 2 || !slices.ContainsFunc(o.Key[1:], keyhash.IsSealed) {
		return nil
	}

	if stored, err := k.FindOverride(ctx, p, o.Key); stored != nil || err != nil {
		return err
	}
	return fmt.Errorf("%w: key: only the digest of its secret is stored; give the value that checks carry", quota.ErrInvalid)
}

// find returns one page of a listing.
func (k overrideKeys) find(ctx context.Context, q policystore.OverrideQuery, seesSecrets bool) (list []quota.Override, more bool, err error) {
	q.Key, err = k.reveal(ctx, quota.Override{Policy: q.Policy, Key: q.Key})
	if errors.Is(err, quota.ErrNotFound) {
		return nil, false, nil
	} else if err != nil {
		return nil, false, err
	}
	if q.After, err = k.cursor(ctx, q.After, seesSecrets); err != nil {
		return nil, false, err
	}
	q, err = k.Store.WithNamedCustomers(ctx, q)
	if err != nil {
		return nil, false, err
	}
	if seesSecrets || !searchesText(q) {
		return k.Store.FindOverrides(ctx, q)
	}
	return k.searchForViewer(ctx, q)
}

// cursor returns the override behind which a listing continues. The order is that of the stored
// values, so a viewer who could name any value would find a secret by bisection.
func (k overrideKeys) cursor(ctx context.Context, after quota.Override, seesSecrets bool) (quota.Override, error) {
	o := quota.Override{Policy: after.Policy, Key: slices.Clone(after.Key)}
	for i, given := range after.Key {
		if !k.secret(ctx, &o, i) || (seesSecrets && !quota.IsDigest(given)) {
			continue
		}
		if !quota.IsDigest(given) {
			return o, fmt.Errorf("%w: after: give the last override of the previous page as it was listed", quota.ErrInvalid)
		}
		value, ok, err := k.stored(ctx, o.Policy, given)
		if err != nil {
			return o, err
		}
		if !ok {
			return o, fmt.Errorf("%w: after: this override has ended; continue after an earlier one, or list again", quota.ErrConflict)
		}
		o.Key[i] = value
	}

	p := k.set.Policy(o.Policy)
	if p == nil || slices.Equal(p.SealedKey(o.Key), o.Key) {
		return o, nil
	}
	stored, err := k.Store.StoredKey(ctx, p, o.Key) // an editor may give a secret that is stored as its hashes
	o.Key = stored
	return o, err
}

// searchForViewer is Store.FindOverrides, except that it finds a secret only by all of it. Its parts would spell it out.
func (k overrideKeys) searchForViewer(ctx context.Context, q policystore.OverrideQuery) (list []quota.Override, more bool, err error) {
	limit := paging.Clamp(q.Limit)
	q.Limit = paging.Max
	for more = true; more && len(list) <= limit; {
		var page []quota.Override
		if page, more, err = k.Store.FindOverrides(ctx, q); err != nil {
			return nil, false, err
		}
		for _, o := range page {
			q.After = o
			if k.showsMatch(ctx, &o, &q) {
				list = append(list, o)
			}
		}
	}
	list, more = paging.Cut(list, limit)
	return list, more, nil
}

func searchesText(q policystore.OverrideQuery) bool {
	return q.Search != "" && !quota.IsDigest(q.Search)
}

func (k overrideKeys) showsMatch(ctx context.Context, o *quota.Override, q *policystore.OverrideQuery) bool {
	for i, value := range o.Key {
		hash := keyhash.OfStored(value)
		whole := hash == keyhash.Of(q.Search) || slices.Contains(q.OrDigests, hash.String())
		if whole || (!k.secret(ctx, o, i) && strings.Contains(strings.ToLower(value), strings.ToLower(q.Search))) {
			return true
		}
	}
	return false
}

// literalPairs warns of values that repeat their attribute's name. The API takes them as they are.
func (k overrideKeys) literalPairs(o *quota.Override) (warnings []string) {
	if p := k.set.Policy(o.Policy); p != nil && o.Numbers != nil {
		for i, name := range p.Key[:min(len(p.Key), len(o.Key))] {
			if strings.HasPrefix(o.Key[i], name+"=") {
				warnings = append(warnings, fmt.Sprintf("key: the value of %s starts with %q and was stored with that prefix. If that is a mistake, remove this override, and set it again with the value alone", name, name+"="))
			}
		}
	}
	return warnings
}
