package home

import (
	"cmp"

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
