// Package memory keeps the rows of a policystore in memory, for `weir dev` and tests.
//
// Package policystore has the rules, and policystore/postgres is the backend for production.
package memory

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// Backend is a policystore.Backend.
type Backend struct {
	mu        sync.Mutex
	revisions []policystore.Revision
	policies  [][]byte
	filled    []fillRow
	overrides map[string]override
	schedules map[scheduleID]schedule
	position  int64
	tokens    map[string]credentials.Token
	regions   map[string]policystore.Region
	audit     auditLog
}

type override struct {
	quota.Override
	position int64
}

var _ policystore.Backend = (*Backend)(nil)

// New returns an empty backend.
func New() *Backend {
	return &Backend{
		overrides: map[string]override{}, schedules: map[scheduleID]schedule{}, regions: map[string]policystore.Region{},
		tokens: map[string]credentials.Token{}, audit: auditLog{ids: map[string]bool{}},
	}
}

// AddRevision adds the next revision.
func (b *Backend) AddRevision(_ context.Context, r policystore.Revision, policies []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r.Number != int64(len(b.revisions))+1 {
		return quota.ErrConflict
	}
	b.revisions, b.policies = append(b.revisions, r), append(b.policies, policies)
	return nil
}

// Revisions lists revisions, newest first.
func (b *Backend) Revisions(_ context.Context, before int64, limit int) ([]policystore.Revision, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	end := int(max(0, min(before-1, int64(len(b.revisions)))))
	list := slices.Clone(b.revisions[max(0, end-limit):end])
	slices.Reverse(list)
	return list, nil
}

// Policies returns the JSON of a revision.
func (b *Backend) Policies(_ context.Context, revision int64) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.policies[revision-1], nil
}

// LastRevisionWith returns the newest in which a policy's key had this many attributes, or 0.
func (b *Backend) LastRevisionWith(_ context.Context, policy string, keyLength int) (int64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for i, text := range slices.Backward(b.policies) {
		var set quota.Set
		if err := json.Unmarshal(text, &set.Policies); err != nil {
			return 0, err
		}
		if p := set.Policy(policy); p != nil && len(p.Key) == keyLength {
			return b.revisions[i].Number, nil
		}
	}
	return 0, nil
}

// PastQuotas visits every revision with all its policies, newest first.
func (b *Backend) PastQuotas(_ context.Context, visit func(policystore.Revision, []byte) error) error {
	b.mu.Lock()
	revisions := b.revisions // only appended to
	policies := b.policies
	b.mu.Unlock()

	for i, r := range slices.Backward(revisions) {
		if err := visit(r, policies[i]); err != nil {
			return err
		}
	}
	return nil
}

// Head never moves, because memory is never restored.
func (*Backend) Head(context.Context) (policystore.Head, error) { return policystore.Head{}, nil }

// Lost is never true.
func (*Backend) Lost(context.Context, policystore.Position) (lost bool, kept time.Time, err error) {
	return false, time.Time{}, nil
}

// PutOverride stores an override at the next position.
func (b *Backend) PutOverride(_ context.Context, o quota.Override) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	id := strings.Join(append([]string{o.Policy}, o.Key...), "\x00")
	if o.Numbers == nil && !b.overrides[id].inForce(o.Expires) {
		return quota.ErrNotFound
	}
	b.position++
	b.overrides[id] = override{o, b.position}
	return nil
}

func (o override) inForce(now time.Time) bool {
	return o.InForce(now) != nil
}

// Overrides lists those in force by policy and key.
func (b *Backend) Overrides(ctx context.Context, now time.Time, policy string, after quota.Override, limit int) ([]quota.Override, error) {
	return b.FindOverrides(ctx, now, policystore.OverrideQuery{Policy: policy, After: after, Limit: limit})
}

// FindOverrides lists those in force that match, by policy and key.
func (b *Backend) FindOverrides(_ context.Context, now time.Time, q policystore.OverrideQuery) ([]quota.Override, error) {
	order := func(a, b quota.Override) int {
		return cmp.Or(strings.Compare(a.Policy, b.Policy), slices.Compare(a.Key, b.Key))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var page []quota.Override // sorted; only the page is kept
	for _, o := range b.overrides {
		beyond := len(page) > 0 && len(page) == q.Limit && order(o.Override, page[len(page)-1]) > 0
		if !beyond && o.inForce(now) && q.Matches(&o.Override) && order(o.Override, q.After) > 0 {
			i, _ := slices.BinarySearchFunc(page, o.Override, order)
			page = slices.Insert(page, i, *o.InForce(now))
			page = page[:min(q.Limit, len(page))]
		}
	}
	return page, nil
}

// ChangedOverrides lists what changed after a position.
func (b *Backend) ChangedOverrides(_ context.Context, after int64) ([]quota.Override, int64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var list []quota.Override
	for _, o := range b.overrides {
		if o.position > after {
			list = append(list, o.Override)
		}
	}
	return list, b.position, nil
}

// DropOverrides forgets those that expired long ago.
func (b *Backend) DropOverrides(_ context.Context, expired time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.overrides, func(_ string, o override) bool {
		return o.Standing == nil && !o.Expires.IsZero() && o.Expires.Before(expired)
	})
	return nil
}

// AddToken adds a token with a new name.
func (b *Backend) AddToken(_ context.Context, t credentials.Token) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, taken := b.tokens[t.Name]; taken {
		return quota.ErrConflict
	}
	b.tokens[t.Name] = t
	return nil
}

// Tokens lists all by name.
func (b *Backend) Tokens(context.Context) ([]credentials.Token, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.SortedFunc(maps.Values(b.tokens), func(a, b credentials.Token) int { return strings.Compare(a.Name, b.Name) }), nil
}

// DeleteToken removes a token.
func (b *Backend) DeleteToken(_ context.Context, name string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, ok := b.tokens[name]; !ok {
		return quota.ErrNotFound
	}
	delete(b.tokens, name)
	return nil
}
