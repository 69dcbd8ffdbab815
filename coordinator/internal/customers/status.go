package customers

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/weirhq/weir/coordinator/internal/usage"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/base/paging"
	"github.com/weirhq/weir/internal/model/block"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// Status says how a customer's checks fare.
type Status struct {
	// Policies are the enforced ones that apply to the customer. They are shared: do not change them.
	Policies []*quota.Policy
	// Block is the longest on the customer or an attribute, or the shortest if each key has one. It may be nil.
	Block *block.Block
	// BlockedKeys counts the customer's keys that have a block of their own.
	BlockedKeys int
	// Spent has the meters of the hard quotas whose limit in force the reported usage has reached, for any one key.
	Spent []string
	// AtCap is the same for the customer's own caps.
	AtCap []string

	limited bool
	// index has the limits in force when the status was read.
	index *quota.Index
	// usage holds the running periods that have been read, by key.
	usage map[string]usageByMeter
}

// NoLimit reports whether no policy applies, or only ones that are no substitute for a plan.
func (s *Status) NoLimit() bool { return !s.limited }

// Statuses returns the status of each customer, in their order. It makes one query for each key of their hard quotas.
func (s *Store) Statuses(ctx context.Context, list []directory.Customer) ([]Status, error) {
	rules, err := s.rules(ctx)
	if err != nil {
		return nil, err
	}
	index, err := s.ledger.Index(ctx)
	if err != nil {
		return nil, err
	}
	entries, err := s.blocks.List(ctx, nil)
	if err != nil {
		return nil, err
	}
	blocks := make(blocksByTarget, len(entries))
	for i := range entries {
		blocks[entries[i].Target] = &entries[i].Block
	}
	for i := range list {
		rules.coverage().hold(list[i].Attributes)
	}
	statuses := make([]Status, len(list))
	for i := range list {
		c, status := &list[i], &statuses[i]
		status.Policies = rules.coverage().of(c)
		status.Block = blocks.of(c)
		status.BlockedKeys = blocks.countKeys(c)
		status.index = index
		status.usage = map[string]usageByMeter{}
		status.limited = rules.coverage().limits(status.Policies)
		status.AtCap, err = s.atCap(ctx, c, status)
		if err != nil {
			return nil, err
		}
		status.Spent, err = s.spent(ctx, rules.coverage(), c, status)
		if err != nil {
			return nil, err
		}
	}
	return statuses, nil
}

type blocksByTarget map[block.Target]*block.Block

func (all blocksByTarget) on(attribute, value string) (longest *block.Block) {
	for _, t := range block.Spellings(attribute, value) {
		longest = block.Longer(longest, all[t])
	}
	return longest
}

func (all blocksByTarget) of(c *directory.Customer) *block.Block {
	if len(all) == 0 {
		return nil
	}
	longest := all.on(directory.CustomerAttribute, c.ID)
	for name, value := range c.Attributes {
		longest = block.Longer(longest, all.on(name, value))
	}
	var firstToEnd *block.Block
	for _, k := range c.KeysAt(now()) {
		b := all.on(directory.KeyAttribute, k.Hash.Hex())
		if b == nil {
			return longest
		}
		if firstToEnd == nil || block.Longer(firstToEnd, b) == firstToEnd {
			firstToEnd = b
		}
	}
	return block.Longer(longest, firstToEnd)
}

func (all blocksByTarget) countKeys(c *directory.Customer) (blocked int) {
	if len(all) == 0 {
		return 0
	}

	for _, k := range c.KeysAt(now()) {
		if all.on(directory.KeyAttribute, k.Hash.Hex()) != nil {
			blocked++
		}
	}
	return blocked
}

// spent returns the meters on which a customer's checks are denied until a top-up or the next period.
func (s *Store) spent(ctx context.Context, v *coverage, c *directory.Customer, status *Status) (meters []string, err error) {
	policies := status.Policies
	byID := make(map[string]*quota.Policy, len(policies))
	for _, p := range policies {
		byID[p.ID] = p
	}
	isOverflow := overflowsOf(policies)

	listed := map[string]bool{}
	for _, p := range policies {
		meter := p.MeterName()
		if p.Algorithm != quota.Quota || p.Soft || isOverflow[p.ID] || listed[meter] {
			continue
		}

		for _, holder := range perKey(p, c) {
			entries, err := s.currentUsage(ctx, p, holder, status.usage)
			if err != nil {
				return nil, err
			}

			// A quota for some requests counts unless another of the customer's decided the latest check.
			decidedByOther := func(e usage.Entry) bool { return e.Account.Policy != p.ID && byID[e.Account.Policy] != nil }
			if len(entries[meter]) == 0 || (v.partial(p) && decidedByOther(entries[meter][0])) {
				continue
			}

			spent := usedUp(status.index, p, holder, entries)
			if overflow := byID[p.Overflow]; spent && overflow != nil {
				spent = usedUp(status.index, overflow, holder, entries)
			}
			if spent {
				meters = append(meters, meter)
				listed[meter] = true
				break
			}
		}
	}
	return meters, nil
}

// perKey returns the customer once for each of their newest keys, with that key alone, if a policy counts by key.
func perKey(p *quota.Policy, c *directory.Customer) (holders []*directory.Customer) {
	if !slices.Contains(p.Key, directory.KeyAttribute) {
		return []*directory.Customer{c}
	}

	for _, k := range c.NewestKeys(now()) {
		holders = append(holders, &directory.Customer{ID: c.ID, Attributes: c.Attributes, Keys: []directory.Key{k}})
	}
	return holders
}

// overflowsOf returns the ids that the policies name as their overflow.
func overflowsOf(policies []*quota.Policy) map[string]bool {
	ids := map[string]bool{}
	for _, p := range policies {
		ids[p.Overflow] = true
	}
	return ids
}

// usedUp reports whether a customer has nothing left of a hard quota's limit in force.
func usedUp(index *quota.Index, p *quota.Policy, c *directory.Customer, entries usageByMeter) bool {
	key, _ := keyOf(p, c)
	limit, counts := index.Limit(p.ID, key)
	if !counts || p.Soft || limit.Numbers.Unlimited {
		return false
	}

	var record quota.Record
	if running := entries[p.MeterName()]; len(running) > 0 {
		record = running[0].Record
	}
	return record.Remaining(int64(limit.Capacity)) <= 0
}

type usageByMeter map[string][]usage.Entry

// currentUsage returns the running periods under a customer's key of a quota, or none if the
// directory does not determine that key. Of the two forms of an API key, the more used one comes first.
// Quotas with the same key share one query through cache.
func (s *Store) currentUsage(ctx context.Context, p *quota.Policy, c *directory.Customer, cache map[string]usageByMeter) (usageByMeter, error) {
	attributes, ok := keyOf(p, c)
	if !ok {
		return nil, nil
	}
	values := p.Customer(attributes)
	key := strings.Join(values, "\n") // no value has a line break
	if entries, cached := cache[key]; cached {
		return entries, nil
	}

	names := [][]string{values}
	if i := slices.Index(p.Key, directory.KeyAttribute); i >= 0 { // checks may send the key unhashed
		unhashed := slices.Clone(values)
		unhashed[i] = keyhash.Prefix + attributes[directory.KeyAttribute]
		names = append(names, unhashed)
	}

	entries := usageByMeter{}
	for _, name := range names {
		page, err := s.ledger.History(ctx, usage.Filter{Customer: name, ActiveAt: now()}, usage.PageRequest{Size: paging.Max})
		if err != nil {
			return nil, err
		}
		for _, e := range page.Entries {
			entries[e.Account.Meter] = append(entries[e.Account.Meter], e)
		}
	}
	if len(names) > 1 {
		for _, running := range entries {
			slices.SortStableFunc(running, func(a, b usage.Entry) int { return cmp.Compare(b.Record.Used(), a.Record.Used()) })
		}
	}
	cache[key] = entries
	return entries, nil
}

// keyOf returns the attributes of a customer's key of a policy, and whether the directory determines them.
func keyOf(p *quota.Policy, c *directory.Customer) (attributes map[string]string, ok bool) {
	attributes = make(map[string]string, len(p.Key))
	for i, value := range knownKey(p, c) {
		if value == "" {
			return nil, false
		}
		attributes[p.Key[i]] = value
	}
	return attributes, len(p.Key) > 0
}

// knownKey returns the values of that key, which are empty where only a request has them.
// It gives the API key of a customer who has just one, as gateways send it.
func knownKey(p *quota.Policy, c *directory.Customer) []string {
	values := make([]string, len(p.Key))
	for i, name := range p.Key {
		values[i] = c.Attributes[name]
		if keys := c.KeysAt(now()); name == directory.KeyAttribute && len(keys) == 1 {
			values[i] = keys[0].Hash.Hex()
		} else if name == directory.CustomerAttribute {
			values[i] = c.ID
		}
	}
	return values
}

// WithoutLimit lists, by id, one page of the customers whose status is NoLimit, and counts all of them.
// after is the Next of the previous page. It reads every customer.
func (s *Store) WithoutLimit(ctx context.Context, after string, limit int) (found directory.Found, count int64, err error) {
	size, err := paging.Size("pageSize", limit)
	if err != nil {
		return found, 0, err
	}
	var last string
	if paging.ReadToken(after, &last) != nil {
		return found, 0, paging.ErrToken
	}
	set, err := s.policies.Newest(ctx)
	if err != nil {
		return found, 0, err
	}
	v, err := s.coverage(ctx, set)
	if err != nil {
		return found, 0, err
	}
	var ids []string
	err = s.rows.Scan(ctx, v.names, func(id string, values []string) {
		found.Total++
		if v.limits(v.ofValues(id, values)) {
			return
		}
		count++
		if id > last {
			ids = keepLowest(ids, id, size+1) // one more shows that a page follows
		}
	})
	if err != nil {
		return found, 0, err
	}
	ids, more := paging.Cut(ids, size)
	if more {
		if found.Next, err = paging.Token(ids[size-1]); err != nil {
			return found, 0, err
		}
	}
	byID, err := s.GetMany(ctx, ids)
	for _, id := range ids {
		if c, exists := byID[id]; exists {
			found.Customers = append(found.Customers, c)
		}
	}
	return found, count, err
}
