package denials

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/internal/base/clientip"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/block"
	"github.com/weirhq/weir/internal/model/denial"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/quota"
)

const (
	defaultLimit = 100
	// MaxLimit bounds the sums of one search.
	MaxLimit = 10_000
	// maxPolicyBytes is the length of the longest policy id.
	maxPolicyBytes = 64
)

// ErrOff is the answer to a search while the history by minute is turned off.
var ErrOff = errors.New("the history of denials is turned off; start the coordinators with --denial-retention above 0")

// Range selects rows, and says how to sum them.
type Range struct {
	// Policy and Reason are empty for all.
	Policy string
	Reason denial.Reason
	// Since and Until select the minutes that begin at or after Since, and before Until.
	Since, Until time.Time
	// ByMinute lists each minute of a subject, newest first. Otherwise, a subject has one sum for each cause, heaviest first.
	ByMinute bool
	// Limit bounds the sums.
	Limit int
}

// Query is a search as people ask for it. Zero times and a zero limit get defaults.
type Query struct {
	Range
	// Attributes select the subjects that have all of them, or any with AnyAttribute.
	Attributes   map[string]string
	AnyAttribute bool
}

// Filter is a search as a Store runs it. A row must meet all conditions, unless it is a remainder.
type Filter struct {
	Range
	Conditions []Condition
}

// Condition holds for a row that has one of the pairs or the customer, or whose ip overlaps the network.
type Condition struct {
	Pairs    []string
	Customer string
	Network  netip.Prefix
}

// Sum is a row for the minutes from its own to Last.
type Sum struct {
	denial.Row
	Last time.Time
}

// Found is what a Store finds.
type Found struct {
	Sums []Sum
	// Omitted counts the checks of the sums beyond the limit.
	Omitted int64
	// Remainders has one sum for each cause, heaviest first.
	Remainders []Sum
}

// Result answers a query, whose range it completes.
type Result struct {
	Range
	Found
	Warnings []string
}

// NetworkOf returns the network or address in a subject's ip, or the zero value.
func NetworkOf(s subject.Subject) (network netip.Prefix) {
	for _, pair := range s.Pairs() {
		if value, isAddress := strings.CutPrefix(pair, block.AddressAttribute+"="); isAddress {
			network, _ = clientip.Parse(value)
		}
	}
	return network
}

// Search reads the history by minute.
func (h History) Search(ctx context.Context, q Query) (r Result, err error) {
	if h.Retention == 0 {
		return r, ErrOff
	}
	if err := q.Validate(); err != nil {
		return r, fmt.Errorf("%w: %w", quota.ErrInvalid, err)
	}
	set, err := h.Policies(ctx)
	if err != nil {
		return r, err
	}
	r.Range, r.Warnings = h.complete(q)
	conditions, err := h.conditions(ctx, q)
	if err != nil {
		return r, err
	}
	r.Found, err = h.Store.Sum(ctx, Filter{r.Range, conditions})
	if err != nil {
		return r, err
	}
	secrets := subject.SecretsOf(set.Policies)
	for i := range r.Sums {
		r.Sums[i].Subject = secrets.Hide(r.Sums[i].Subject)
	}
	if len(r.Sums) > 0 {
		return r, nil
	}
	unknown, err := h.unknownToDirectory(ctx, q)
	r.Warnings = slices.Concat(r.Warnings, q.doubts(set), unknown)
	return r, err
}

// Validate says why Search would refuse the query.
func (q Query) Validate() error {
	switch {
	case q.Limit < 0 || q.Limit > MaxLimit:
		return fmt.Errorf("limit: cannot be %d; use 1 to %d", q.Limit, MaxLimit)
	case q.Reason != "" && !slices.Contains([]denial.Reason{denial.Limit, denial.MissingKey, denial.Outage, denial.Block}, q.Reason):
		return fmt.Errorf("reason: cannot be %.50q; use limit, missing-key, outage or block", q.Reason)
	case q.Reason == denial.Block && q.Policy != "":
		return errors.New("reason: a block has no policy; leave out one of the two")
	case q.Since.After(time.Now().Add(time.Minute)):
		return errors.New("since: is in the future; give a past time, and check its time zone")
	case !q.Until.IsZero() && !q.Since.Before(q.Until):
		return errors.New("until: must be after since")
	case len(q.Policy) > maxPolicyBytes:
		return fmt.Errorf("policy: is longer than %d bytes; give a policy's id", maxPolicyBytes)
	case strings.ContainsRune(q.Policy, 0):
		return errors.New("policy: has a zero byte; give a policy's id")
	}
	for name := range q.Attributes {
		if name == "" || strings.ContainsRune(name, 0) {
			return errors.New("attributes: a name is empty or has a zero byte; write for example ip=203.0.113.7")
		}
		if subject.IsRoute(name) {
			return fmt.Errorf("%.50s: the history stores no routes; name the route's policy instead", name)
		}
	}
	return nil
}

// complete fills in the defaults, and moves the start to a minute that the history still has.
func (h History) complete(q Query) (r Range, warnings []string) {
	r, now := q.Range, time.Now()
	r.Limit = cmp.Or(r.Limit, defaultLimit)
	if r.Until.IsZero() {
		r.Until = now.Truncate(time.Minute).Add(time.Minute)
	}
	if r.Since.IsZero() && len(q.Attributes) == 0 {
		r.Since = r.Until.Add(-24 * time.Hour)
	}
	r.Since = r.Since.Truncate(time.Minute)
	if oldest := h.oldestMinute(now); r.Since.Before(oldest) {
		if (!q.Since.IsZero() && oldest.Sub(q.Since) > time.Minute) || !r.Until.After(oldest) {
			warnings = append(warnings, fmt.Sprintf("the history keeps only the last %.4g days; a customer's daily counts go back %d days", h.Retention.Hours()/24, denial.Days))
		}
		r.Since = slices.MinFunc([]time.Time{oldest, r.Until}, time.Time.Compare)
	}
	return r, warnings
}

func (h History) conditions(ctx context.Context, q Query) (all []Condition, err error) {
	for name, value := range q.Attributes {
		c, err := h.condition(ctx, name, value)
		if err != nil {
			return nil, err
		}
		if q.AnyAttribute && len(all) > 0 {
			c = Condition{append(all[0].Pairs, c.Pairs...), cmp.Or(all[0].Customer, c.Customer), cmp.Or(all[0].Network, c.Network)}
			all = nil
		}
		all = append(all, c)
	}
	return all, nil
}

// condition finds a value in each form in which it may be stored. An API key also stands for its customer.
func (h History) condition(ctx context.Context, name, value string) (c Condition, err error) {
	for _, t := range block.Covering(name, value) {
		c.Pairs = append(c.Pairs, subject.Pair(name, t.Value))
	}
	switch name {
	case block.AddressAttribute:
		c.Network, _ = clientip.Parse(value)
		c.Pairs = append(c.Pairs, subject.Pair(name, keyhash.Digest(value)))
	case directory.CustomerAttribute:
		if directory.ValidateID(value) == nil {
			c.Customer = value
		}
	case directory.KeyAttribute:
		hash := hashOfKey(value)
		c.Pairs = append(c.Pairs, subject.Pair(name, hash.Rehashed().String()))
		owner, _, err := h.Customers.Owner(ctx, hash)
		if err != nil && !errors.Is(err, quota.ErrNotFound) {
			return c, err
		}
		c.Customer = owner.ID
	}
	return c, nil
}

// hashOfKey reads an API key that is raw, hashed by a gateway, or a digest.
func hashOfKey(key string) keyhash.Hash {
	if hash, ok := keyhash.ParseHex(strings.TrimPrefix(key, keyhash.Prefix)); ok {
		return hash
	}
	return keyhash.Of(key)
}

// doubts explains an empty result that may come from a typing mistake. It is no error, since the history outlives policies.
func (q Query) doubts(set quota.Set) (doubts []string) {
	if q.Policy != "" && set.Policy(q.Policy) == nil {
		doubts = append(doubts, fmt.Sprintf("there is no policy %.100q; weir policy list shows the ids", q.Policy))
	}
	for _, name := range slices.Sorted(maps.Keys(q.Attributes)) {
		counted := slices.ContainsFunc(set.Policies, func(p quota.Policy) bool { return slices.Contains(p.Key, name) })
		if !counted && !q.AnyAttribute && name != directory.CustomerAttribute && name != directory.KeyAttribute {
			doubts = append(doubts, fmt.Sprintf("no policy counts by %.100q, and the history has only the attributes of keys and blocks", name))
		}
	}
	return doubts
}

// unknownToDirectory warns of a customer or an API key that the directory lacks. That is no error, since the history also has strangers.
func (h History) unknownToDirectory(ctx context.Context, q Query) (doubts []string, err error) {
	if q.AnyAttribute {
		return nil, nil
	}
	if id, given := q.Attributes[directory.CustomerAttribute]; given {
		var known map[string]directory.Customer
		if directory.ValidateID(id) == nil {
			known, err = h.Customers.GetMany(ctx, []string{id})
			if err != nil {
				return nil, err
			}
		}
		if len(known) == 0 {
			doubts = append(doubts, fmt.Sprintf("the directory has no customer %.100q; check the spelling, or see weir customer list", id))
		}
	}
	if key, given := q.Attributes[directory.KeyAttribute]; given {
		_, _, err = h.Customers.Owner(ctx, hashOfKey(key))
		if errors.Is(err, quota.ErrNotFound) {
			return append(doubts, "no customer in the directory has this API key; check that it is complete, or search by customer"), nil
		}
	}
	return doubts, err
}
