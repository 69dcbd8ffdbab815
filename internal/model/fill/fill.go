// Package fill describes how a rate limit starts afresh for all its subjects.
//
// A fill gives the policy a new generation, which is part of its Redis keys. Nothing is scanned, and the old keys
// expire. The generation is no field of the policy: applying a file, rolling back and deleting the policy must not
// bring old keys back, and an older node would skip a policy with an unknown field. It is committed with a
// revision, so a node gets new keys and new numbers in the same message.
package fill

import (
	"context"

	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/quota"
)

// Rows keeps generations. Weir's own backends of package policystore return it from Fills, as does their Store.
type Rows interface {
	// Add gives policies a generation from a revision on. The same audited change must then add that revision.
	Add(ctx context.Context, revision int64, generation string, policies []string) error
	// At returns each policy's last generation up to a revision, whose numbers would cut the buckets of a later one.
	At(ctx context.Context, revision int64) (mark.Generations, error)
}

// Plan is what a change of the policies fills.
type Plan struct{ Policies, Warnings []string }

// Planner plans the fills of a change, or refuses the change.
type Planner func(before, after quota.Set) (Plan, error)

// Possible reports whether a policy can be filled. Quotas and concurrency limits count what must
// not be lost, and a bucket with a line would hand out the turns of waiting callers again.
func Possible(p *quota.Policy) bool {
	return p.Unreadable == nil && p.Algorithm != quota.Quota && p.Algorithm != quota.Concurrency && p.MaxWait == 0
}
