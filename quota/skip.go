package quota

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirhq/weir/internal/base/anniversary"
)

// Skipped is a policy, or an override of one, that an Index does not apply.
type Skipped struct {
	// ID of the policy. Reason never contains an override's key, which may be secret.
	ID, Reason string
}

// Skipped lists the policies and overrides that the index cannot apply, by policy id.
func (x *Index) Skipped() []Skipped {
	list := slices.Clone(x.skipped)
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, o := range x.overrides {
		for ; o != nil; o = o.standing {
			if o.skipReason != "" {
				list = append(list, Skipped{o.Policy, "override: " + o.skipReason})
			}
		}
	}
	slices.SortFunc(list, func(a, b Skipped) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Reason, b.Reason)) })
	return slices.Compact(list)
}

// unusable returns why this version cannot apply the policy, or "". It asks for less
// than Validate, because programs build working policies that a document could not hold.
func (p *Policy) unusable() string {
	if p.Unreadable != nil {
		return p.Unreadable.Reason
	}
	for _, c := range p.chosen() {
		if c.value != "" && !slices.Contains(choices[c.field], c.value) {
			return fmt.Sprintf("unknown %s %q", c.field, c.value)
		}
	}
	if _, ok := loadZone(p.TimeZone); !ok {
		return fmt.Sprintf("unknown timeZone %q", p.TimeZone)
	}
	if p.ResetDate != "" && !anniversary.Valid(p.ResetDate) {
		return fmt.Sprintf("unknown resetDate %q", p.ResetDate)
	}
	switch bucket := p.algorithm() == TokenBucket; {
	case p.Algorithm == Quota && p.Period == "":
		return "period is missing"
	case p.Unlimited:
	case bucket && p.Capacity == nil:
		return "capacity is missing"
	case !bucket && p.Limit == nil:
		return "limit is missing"
	}
	return ""
}

// unusable returns why the override cannot be applied to its policy, whose algorithm may have changed since, or "".
func (o *Override) unusable(p *Policy) string {
	if o.Unreadable != nil {
		return o.Unreadable.Reason
	}
	n := o.Numbers
	if _, ok := loadZone(n.TimeZone); !ok {
		return fmt.Sprintf("unknown timeZone %q", n.TimeZone)
	}
	if n.ResetDate != "" && !anniversary.Valid(n.ResetDate) {
		return fmt.Sprintf("unknown resetDate %q", n.ResetDate)
	}
	var fits bool
	switch p.algorithm() {
	case TokenBucket:
		fits = n.Capacity != nil
	case SlidingLog:
		fits = n.Limit != nil && n.Window > 0
	case Concurrency:
		fits = n.Limit != nil && n.Window <= 0
	case Quota:
		fits = n.Capacity == nil && n.Window == 0 && n.Lease == 0
	}
	if !fits && !n.Unlimited {
		return "its numbers are for another algorithm"
	}
	return ""
}
