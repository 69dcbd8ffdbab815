package home

import (
	"cmp"
	"fmt"

	"github.com/weirhq/weir/quota"
)

// Learned reports whether the buckets of a policy follow their customers, where they would otherwise be divided.
func Learned(p *quota.Policy) bool {
	return p != nil && len(p.Key) > 0 && p.Shared() && p.OnStoreFailure != quota.Closed && p.Enforcement != quota.Leased &&
		p.SubBuckets <= 1 && (p.BorrowWait == nil || *p.BorrowWait > 0)
}

// Overdraws reports whether the buckets of a policy may be overdrawn, where they follow their customers.
func Overdraws(p *quota.Policy) bool {
	return Learned(p) && cmp.Or(p.Algorithm, quota.TokenBucket) == quota.TokenBucket && p.MaxWait == 0 && (p.Overdraft == nil || *p.Overdraft)
}

// IdleOverdraft describes a policy that asks for overdrafts although its buckets are too small to be divided among so many regions.
// Validation cannot refuse it, because regions come and go.
func IdleOverdraft(p *quota.Policy, regions int) (problem, remedy string, found bool) {
	asks := p.Overdraft != nil && Overdraws(p) && p.OnStoreFailure != quota.Local // a local one overdraws while Redis is down
	if !asks || p.Capacity == nil || *p.Capacity >= int64(regions) {
		return "", "", false
	}
	problem = fmt.Sprintf("%s: overdraft has no effect on a capacity of %d in %d regions. So small a limit is not divided, so one region keeps it for each caller. "+
		"If that region answers too late, onStoreFailure decides",
		p.ID, *p.Capacity, regions)
	return problem, fmt.Sprintf("remove overdraft, or raise the capacity to %d", regions), true
}
