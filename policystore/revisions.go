package policystore

import (
	"context"
	"encoding/json"
	"fmt"
	"math"

	"golang.org/x/sync/semaphore"

	"github.com/weirhq/weir/quota"
)

// decodedRevision is a revision with its policies. It never changes.
type decodedRevision struct {
	Revision
	policies []quota.Policy
	// texts has the JSON of each policy, and positions leads back from it.
	texts     []string
	positions map[string]int
}

// revisionCache keeps the two revisions that were used last: the newest, and one to compare it with.
type revisionCache struct {
	// One caller reads a new revision, and those that waited find it here.
	reading *semaphore.Weighted
	kept    [2]*decodedRevision
}

func newRevisionCache() revisionCache {
	return revisionCache{semaphore.NewWeighted(1), [2]*decodedRevision{{}, {}}}
}

func (c *revisionCache) get(ctx context.Context, rows Backend, r Revision) (*decodedRevision, error) {
	if err := c.reading.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer c.reading.Release(1)
	for i, d := range c.kept {
		// In a database that began anew, the same number is another revision.
		if d.Number == r.Number && d.Time.Equal(r.Time) {
			c.kept[0], c.kept[i] = d, c.kept[0]
			return d, nil
		}
	}
	text, err := rows.Policies(ctx, r.Number)
	if err != nil {
		return nil, err
	}
	d, err := decodeRevision(r, text, c.kept[0])
	if err != nil {
		return nil, fmt.Errorf("revision %d: %w", r.Number, err)
	}
	c.kept[0], c.kept[1] = d, c.kept[0]
	return d, nil
}

// decodeRevision decodes only the policies that another revision lacks, since revisions differ in few.
func decodeRevision(r Revision, text []byte, other *decodedRevision) (*decodedRevision, error) {
	var list []json.RawMessage
	if err := json.Unmarshal(text, &list); err != nil {
		return nil, err
	}
	d := &decodedRevision{Revision: r, positions: make(map[string]int, len(list))}
	for i, raw := range list {
		var p quota.Policy
		if at, known := other.positions[string(raw)]; known {
			p = other.policies[at]
		} else if err := p.UnmarshalJSON(raw); err != nil {
			return nil, err
		}
		d.policies, d.texts = append(d.policies, p), append(d.texts, string(raw))
		d.positions[d.texts[i]] = i
	}
	d.policies = r.keyed(d.policies)
	return d, nil
}

// except decodes the policies that another revision lacks in this form.
func (d *decodedRevision) except(other *decodedRevision) (policies []quota.Policy, err error) {
	for _, text := range d.texts {
		if _, same := other.positions[text]; same {
			continue
		}
		var p quota.Policy
		if err := p.UnmarshalJSON([]byte(text)); err != nil {
			return nil, err
		}
		policies = append(policies, p)
	}
	return policies, nil
}

// Get returns a revision and its policies by id; 0 is the newest, whose number is
// 0 when there is none. The policies are shared: do not change them.
func (s *Store) Get(ctx context.Context, revision int64) (Revision, []quota.Policy, error) {
	before := revision + 1
	if revision == 0 {
		before = math.MaxInt64
	}
	list, err := s.rows.Revisions(ctx, before, 1)
	switch {
	case err != nil:
		return Revision{}, nil, err
	case revision != 0 && (len(list) == 0 || list[0].Number != revision):
		return Revision{}, nil, errNoRevision(revision)
	case len(list) == 0:
		return Revision{}, nil, nil
	}
	d, err := s.revisions.get(ctx, s.rows, list[0])
	if err != nil {
		return Revision{}, nil, err
	}
	return list[0], d.policies, nil
}

// LastSetWith returns the newest revision in which a policy's key had this many attributes, or an empty set.
// It is for Weir's own use.
func (s *Store) LastSetWith(ctx context.Context, policy string, keyLength int) (quota.Set, error) {
	revision, err := s.rows.LastRevisionWith(ctx, policy, keyLength)
	if err != nil {
		return quota.Set{}, err
	}

	d, err := s.numbered(ctx, revision)
	if err != nil {
		return quota.Set{}, err
	}
	return quota.Set{Revision: revision, Policies: d.policies}, nil
}

func errNoRevision(number int64) error {
	return fmt.Errorf("%w: there is no revision %d; see weir policy history", quota.ErrNotFound, number)
}

// Compare returns the policies that differ between two existing revisions, as each has them, sorted by id.
// Revision 0 is the empty set before the first.
func (s *Store) Compare(ctx context.Context, from, to int64) (before, after []quota.Policy, err error) {
	olds, err := s.numbered(ctx, from)
	if err != nil {
		return nil, nil, err
	}
	news, err := s.numbered(ctx, to)
	if err != nil {
		return nil, nil, err
	}
	if before, err = olds.except(news); err != nil {
		return nil, nil, err
	}
	after, err = news.except(olds)
	return before, after, err
}

func (s *Store) numbered(ctx context.Context, revision int64) (*decodedRevision, error) {
	if revision == 0 {
		return &decodedRevision{}, nil
	}
	list, err := s.rows.Revisions(ctx, revision+1, 1)
	if err != nil {
		return nil, err
	}
	if len(list) == 0 || list[0].Number != revision {
		return nil, errNoRevision(revision)
	}
	return s.revisions.get(ctx, s.rows, list[0])
}
