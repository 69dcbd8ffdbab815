package customers

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
)

// UsageKeys maps the digests under which usage can show a customer's keys to their API key hashes.
func UsageKeys(c *directory.Customer) map[string]string {
	hashes := slices.Clone(c.Revoked)
	for _, k := range c.Keys {
		hashes = append(hashes, k.Hash)
	}
	keys := map[string]string{}
	for _, h := range hashes {
		keys[h.String()], keys[h.Rehashed().String()] = h.String(), h.String()
	}
	return keys
}

// UsedMeters returns the meters of today's quotas that have usage of a customer or their keys, whatever the plan is now.
func (s *Store) UsedMeters(ctx context.Context, c *directory.Customer) (meters []string, err error) {
	rules, err := s.rules(ctx)
	if err != nil {
		return nil, err
	}
	attributes := map[string]string{c.ID: directory.CustomerAttribute, keyhash.Digest(c.ID): directory.CustomerAttribute} // by value
	for digest := range UsageKeys(c) {
		attributes[digest] = directory.KeyAttribute
	}
	used, err := s.usage.MetersByFirstValue(ctx, slices.Collect(maps.Keys(attributes)))
	for value, names := range used {
		for _, name := range names {
			if p := rules.meters[name]; p != nil && slices.Index(p.Key, attributes[value]) == 0 {
				meters = append(meters, name)
			}
		}
	}
	slices.Sort(meters)
	return slices.Compact(meters), err
}

// Account is the usage of a meter whose key is a customer's id, or one API key.
type Account struct {
	// Value is the key as usage shows it.
	Meter, Value string
	// Key is 0 in an account of the customer's id.
	Key keyhash.Hash
	// Ended says that the key was revoked or has expired.
	Ended bool
}

// Accounts returns the accounts of a customer's id, of their present and former keys, and of the given keys,
// sorted by meter. The id may be empty, or unknown to the directory. The meters may be gone from the policies.
func (s *Store) Accounts(ctx context.Context, id string, keys ...keyhash.Hash) (accounts []Account, err error) {
	rules, err := s.rules(ctx)
	if err != nil {
		return nil, err
	}
	byValue, err := s.keysByValue(ctx, id, keys)
	if err != nil {
		return nil, err
	}
	used, err := s.usage.MetersByFirstValue(ctx, slices.Collect(maps.Keys(byValue)))
	if err != nil {
		return nil, err
	}

	var usedKeys []keyhash.Hash
	for value := range used {
		if key := byValue[value]; key != 0 {
			usedKeys = append(usedKeys, key)
		}
	}
	named, err := s.NameKeys(ctx, usedKeys)

	for value, meters := range used {
		key := byValue[value]
		holder, isNamed := named[key]
		if isNamed && id != "" && holder.Customer != id {
			continue
		}

		attribute := directory.CustomerAttribute
		if key != 0 {
			attribute = directory.KeyAttribute
		}
		for _, meter := range meters {
			if p := rules.meters[meter]; p == nil || slices.Equal(p.Key, []string{attribute}) {
				accounts = append(accounts, Account{Meter: meter, Value: value, Key: key, Ended: holder.Ended})
			}
		}
	}

	slices.SortFunc(accounts, func(a, b Account) int { return cmp.Or(cmp.Compare(a.Meter, b.Meter), cmp.Compare(a.Value, b.Value)) })
	return accounts, err
}

// keysByValue has the values under which usage can show a customer. Those of the id have the key 0.
func (s *Store) keysByValue(ctx context.Context, id string, keys []keyhash.Hash) (map[string]keyhash.Hash, error) {
	byValue := map[string]keyhash.Hash{}
	if directory.ValidateID(id) == nil {
		r, err := read(ctx, s.rows, id)
		if err != nil {
			return nil, err
		}
		former, err := s.rows.FormerKeys(ctx, []string{id})
		if err != nil {
			return nil, err
		}

		keys = slices.AppendSeq(slices.Clone(keys), maps.Keys(former[id]))
		for _, k := range keysOf(r.Customer) {
			keys = append(keys, k.Hash)
		}
		byValue[id] = 0
		byValue[keyhash.Digest(id)] = 0
	}

	for _, key := range keys {
		byValue[key.String()] = key
		byValue[key.Rehashed().String()] = key
	}
	return byValue, nil
}
