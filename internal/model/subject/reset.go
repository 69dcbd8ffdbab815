package subject

import (
	"maps"
	"slices"

	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// Reset decides what a reset reaches if it names no policies: the subject's own rate limits and
// slots. It waives no quota, and fills no limit that others share.
type Reset struct {
	set quota.Set
	// named holds the attributes that the caller gave, and the customer of an API key. The
	// directory's other attributes do not count, since customers can share them.
	named map[string]string
}

// NewReset takes a request's attributes as they were given, and as the directory has completed them.
func NewReset(set quota.Set, given, resolved map[string]string) Reset {
	named := map[string]string{}
	maps.Copy(named, given)
	named[directory.CustomerAttribute] = resolved[directory.CustomerAttribute]
	return Reset{set, named}
}

// Reaches reports whether the reset fills the limit of a policy that matches.
func (r Reset) Reaches(p *quota.Policy) bool { return r.WouldReach(p, nil) }

// WouldReach is Reaches, if the caller also gave some more attributes.
func (r Reset) WouldReach(p *quota.Policy, added []string) bool {
	if p.Algorithm == quota.Quota {
		return false
	}

	isOnlyFor := func(name string) bool { return r.named[name] != "" && p.Match[name] == r.named[name] }
	identifies := func(name string) bool {
		return (r.named[name] != "" || slices.Contains(added, name)) && !r.isGroup(name)
	}
	return slices.ContainsFunc(p.Key, identifies) || isOnlyFor(directory.CustomerAttribute) || isOnlyFor(directory.KeyAttribute)
}

// isGroup reports whether an attribute names a kind of request or of customer. Beside a customer,
// so does any that policies tell apart by its value, such as a tier.
func (r Reset) isGroup(name string) bool {
	switch {
	case IsRoute(name), name == "method", name == "plan":
		return true
	case name == directory.CustomerAttribute, name == directory.KeyAttribute, name == "ip":
		return false
	case r.named[directory.CustomerAttribute] == "" && r.named[directory.KeyAttribute] == "":
		return false
	}

	return slices.ContainsFunc(r.set.Policies, func(p quota.Policy) bool {
		pattern := p.Match[name]
		return (pattern != "" && pattern != "*") || len(p.MatchAny[name]) > 0
	})
}
