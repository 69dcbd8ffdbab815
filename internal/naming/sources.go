package naming

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/lookup"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/naming/recent"
	"github.com/weirhq/weir/quota"
)

// Directory is a coordinator's view of the customers.
type Directory struct{ directory.Reader }

// Empty reports whether there are no customers.
func (d Directory) Empty(ctx context.Context) (bool, error) {
	found, err := d.Search(ctx, directory.Query{Limit: 1})
	return len(found.Customers) == 0, err
}

// Complete finds a customer as a node does.
func (d Directory) Complete(ctx context.Context, attributes map[string]string) (map[string]string, error) {
	c, err := d.customer(ctx, attributes)
	if errors.Is(err, quota.ErrNotFound) {
		return lookup.With(attributes, nil), nil
	}
	return lookup.With(attributes, &c), err
}

func (d Directory) customer(ctx context.Context, attributes map[string]string) (directory.Customer, error) {
	key, id := attributes[keyAttribute], attributes[customerAttribute]
	if key == "" {
		if directory.ValidateID(id) != nil {
			return directory.Customer{}, quota.ErrNotFound
		}
		return d.Get(ctx, id)
	}
	hashes := []keyhash.Hash{keyhash.Of(key)}
	if hash, ok := keyhash.ParseHex(key); ok {
		hashes = slices.Insert(hashes, 0, hash)
	}
	for _, hash := range hashes {
		if c, k, err := d.Owner(ctx, hash); err == nil && k.Hash == hash || err != nil && !errors.Is(err, quota.ErrNotFound) {
			return c, err
		}
	}
	return directory.Customer{}, quota.ErrNotFound
}

// Recall is a Source of the gateways' hashes of the customers' keys.
func (d Directory) Recall(ctx context.Context, identifiers []string) (Meanings, error) {
	found := Meanings{}
	for _, identifier := range identifiers {
		hash, ok := keyhash.ParseDigest(identifier)
		if !ok {
			continue
		}
		if _, key, err := d.Owner(ctx, hash); err == nil {
			found.Add(identifier, Meaning{keyAttribute: key.Hash.Hex()})
		} else if !errors.Is(err, quota.ErrNotFound) {
			return found, err
		}
	}
	return found, nil
}

// Node is what a node holds in memory.
type Node struct {
	// Index returns nil while the node has no policies.
	Index     func() *quota.Index
	Recent    *recent.Limits
	Customers *lookup.Table

	// searching keeps searches to one core.
	searching sync.Mutex
}

// Policies is for Resolver.Policies.
func (n *Node) Policies(context.Context) (quota.Set, error) {
	if index := n.Index(); index != nil {
		return index.Set(), nil
	}
	return quota.Set{}, nil
}

// Empty reports whether there are no customers.
func (n *Node) Empty(context.Context) (bool, error) {
	return n.Customers == nil || n.Customers.Size().Customers == 0, nil
}

// Complete returns a request's attributes as policies see them.
func (n *Node) Complete(_ context.Context, attributes map[string]string) (map[string]string, error) {
	return n.Customers.Resolve(attributes, time.Now()), nil
}

// Recall is a Source of the values in recent checks, overrides and the directory. It may hash all of them.
func (n *Node) Recall(ctx context.Context, identifiers []string) (Meanings, error) {
	found, index := Meanings{}, n.Index()
	if index == nil {
		return found, nil
	}
	n.searching.Lock()
	defer n.searching.Unlock()
	// pass looks for the identifiers that earlier passes have not found.
	pass := func(place iter.Seq[recent.Limit], identifiers []string) error {
		open := slices.DeleteFunc(slices.Clone(identifiers), func(identifier string) bool { return len(found[identifier]) > 0 })
		if len(open) == 0 {
			return nil
		}
		w := newWanted(index, open)
		for l := range place {
			if err := ctx.Err(); err != nil {
				return err
			}
			w.matchValues(l, found)
			w.matchRedisKeys(l, found)
		}
		return nil
	}
	err := cmp.Or(pass(n.Recent.All(), identifiers), pass(overriddenKeys(index), identifiers))
	if err != nil || n.Customers == nil {
		return found, err
	}
	hashes := slices.DeleteFunc(slices.Clone(identifiers), func(identifier string) bool { return !IsIdentifier(identifier) })
	return found, pass(directoryKeys(n.Customers), hashes)
}

// RecallChecked is a Source of the values in recent checks alone.
func (n *Node) RecallChecked(_ context.Context, identifiers []string) (Meanings, error) {
	found := Meanings{}
	index := n.Index()
	if index == nil {
		return found, nil
	}

	w := newWanted(index, identifiers)
	for l := range n.Recent.Checked() {
		w.matchValues(l, found)
	}
	return found, nil
}

// wanted indexes identifiers, so that the time of a pass does not depend on their number.
type wanted struct {
	index   *quota.Index
	values  map[string]bool
	digests map[keyhash.Hash]string
	// redisKeys are by their part without the algorithm, and belong to the policies.
	redisKeys map[string][]string
	policies  []*quota.Policy
}

func newWanted(index *quota.Index, identifiers []string) *wanted {
	w := &wanted{index: index, values: map[string]bool{}, digests: map[keyhash.Hash]string{}, redisKeys: map[string][]string{}}
	for _, identifier := range identifiers {
		if parts := redisKey.FindStringSubmatch(identifier); parts != nil {
			w.redisKeys[parts[1]] = append(w.redisKeys[parts[1]], identifier)
			if policies := owners(index.Set(), identifier); len(policies) > 0 && !slices.Contains(w.policies, policies[0]) {
				w.policies = append(w.policies, policies[0])
			}
			continue
		}
		w.values[identifier] = true
		if hash, isDigest := keyhash.ParseDigest(identifier); isDigest {
			w.digests[hash] = identifier
		}
	}
	return w
}

func (w *wanted) matchValues(l recent.Limit, found Meanings) {
	for i, value := range l.Values {
		if keyhash.IsSealed(value) {
			continue
		}
		if w.values[value] {
			found.Add(value, Meaning{l.Attributes[i]: value})
		}
		if len(w.digests) == 0 {
			continue
		}
		if digest, ok := w.digests[keyhash.Of(value)]; ok {
			found.Add(digest, Meaning{l.Attributes[i]: value})
		}
		if hash, ok := keyhash.ParseHex(value); ok && l.Attributes[i] == keyAttribute && w.digests[hash] != "" {
			found.Add(w.digests[hash], Meaning{keyAttribute: value})
		}
	}
}

func (w *wanted) matchRedisKeys(l recent.Limit, found Meanings) {
	for _, p := range w.policies {
		if !slices.Equal(l.Attributes, p.Key) || slices.ContainsFunc(l.Values, keyhash.IsSealed) {
			continue
		}
		attributes := Meaning{}
		for i, name := range l.Attributes {
			attributes[name] = l.Values[i]
		}
		limit, _ := w.index.Limit(p.ID, attributes) // an unlimited one has its key too
		for end := len(limit.Key); end > 0; end = strings.LastIndexByte(limit.Key[:end], '#') {
			for _, identifier := range w.redisKeys[limit.Key[:end]] {
				found.Add(identifier, attributes)
			}
		}
	}
}

func overriddenKeys(index *quota.Index) iter.Seq[recent.Limit] {
	return func(yield func(recent.Limit) bool) {
		for _, o := range index.Overrides() {
			if p := index.Set().Policy(o.Policy); p != nil && len(p.Key) == len(o.Key) && !yield(recent.Limit{Attributes: p.Key, Values: o.Key}) {
				return
			}
		}
	}
}

func directoryKeys(table *lookup.Table) iter.Seq[recent.Limit] {
	byCustomer, byKey := []string{customerAttribute}, []string{keyAttribute}
	return func(yield func(recent.Limit) bool) {
		for r := range table.All() {
			if r.Customer == nil {
				continue
			}
			if !yield(recent.Limit{Attributes: byCustomer, Values: []string{r.ID}}) {
				return
			}
			for name, value := range r.Customer.Attributes {
				if !yield(recent.Limit{Attributes: []string{name}, Values: []string{value}}) {
					return
				}
			}
			for _, k := range r.Customer.Keys {
				if !yield(recent.Limit{Attributes: byKey, Values: []string{k.Hash.Hex()}}) {
					return
				}
			}
		}
	}
}
