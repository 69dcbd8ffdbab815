package policystore

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/weirhq/weir/internal/control/paging"
	"github.com/weirhq/weir/quota"
)

// PastQuotas visits every revision with its calendar quotas, newest first. visit must not
// use the store or change the policies. It is for Weir's own use.
func (s *Store) PastQuotas(ctx context.Context, visit func(Revision, []quota.Policy)) error {
	last := &decodedRevision{}
	return s.rows.PastQuotas(ctx, func(r Revision, text []byte) (err error) {
		last, err = decodeRevision(r, text, last)
		if err != nil {
			return fmt.Errorf("revision %d: %w", r.Number, err)
		}
		visit(r, slices.DeleteFunc(slices.Clone(last.policies), func(p quota.Policy) bool { return p.Algorithm != quota.Quota }))
		return nil
	})
}

// revisionScanner reads the revisions one by one.
type revisionScanner struct{ rows Backend }

func (s revisionScanner) PastQuotas(ctx context.Context, visit func(Revision, []byte) error) error {
	for before := int64(math.MaxInt64); ; {
		list, err := s.rows.Revisions(ctx, before, paging.Max)
		if err != nil || len(list) == 0 {
			return err
		}
		for _, r := range list {
			text, err := s.rows.Policies(ctx, r.Number)
			if err != nil {
				return err
			}
			if err := visit(r, text); err != nil {
				return err
			}
			before = r.Number
		}
	}
}
