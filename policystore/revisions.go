package policystore

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/weirhq/weir/quota"
)

// Compare returns the policies that differ between two existing revisions, as each has them, sorted by id.
// Revision 0 is the empty set before the first. Only the differences are decoded, so it is much faster than two calls of Get.
func (s *Store) Compare(ctx context.Context, from, to int64) (before, after []quota.Policy, err error) {
	olds, err := s.rawPolicies(ctx, from)
	if err != nil {
		return nil, nil, err
	}
	news, err := s.rawPolicies(ctx, to)
	if err != nil {
		return nil, nil, err
	}
	if before, err = decodeExcept(olds, news); err != nil {
		return nil, nil, err
	}
	after, err = decodeExcept(news, olds)
	return before, after, err
}

func (s *Store) rawPolicies(ctx context.Context, revision int64) (policies []json.RawMessage, err error) {
	if revision == 0 {
		return nil, nil
	}
	list, err := s.rows.Revisions(ctx, revision+1, 1)
	if err != nil {
		return nil, err
	}
	if len(list) == 0 || list[0].Number != revision {
		return nil, fmt.Errorf("%w: there is no revision %d; see the history", quota.ErrNotFound, revision)
	}
	text, err := s.rows.Policies(ctx, revision)
	if err == nil {
		err = json.Unmarshal(text, &policies)
	}
	return policies, err
}

func decodeExcept(all, except []json.RawMessage) (policies []quota.Policy, err error) {
	skip := make(map[string]bool, len(except))
	for _, text := range except {
		skip[string(text)] = true
	}
	for _, text := range all {
		if skip[string(text)] {
			continue
		}
		var p quota.Policy
		if err := p.UnmarshalJSON(text); err != nil {
			return nil, err
		}
		policies = append(policies, p)
	}
	return policies, nil
}
