package subject

import (
	"maps"
	"regexp"
	"slices"

	"github.com/weirhq/weir/internal/base/secrecy"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// Reset decides what a reset reaches if it names no policies: the subject's own rate limits and
// slots. It waives no quota, and fills no limit that others share.
type Reset struct {
	// named holds the attributes that the caller gave, and the customer of an API key. The
	// directory's other attributes do not count, since customers can share them.
	named map[string]string
	// namesCaller says that one of them is known to name a caller.
	namesCaller bool
}

// NewReset takes a request's attributes as they were given, and as the directory has completed them.
func NewReset(given, resolved map[string]string) Reset {
	named := map[string]string{}
	maps.Copy(named, given)
	named[directory.CustomerAttribute] = resolved[directory.CustomerAttribute]
	maps.DeleteFunc(named, func(_, value string) bool { return value == "" })

	return Reset{named, slices.ContainsFunc(slices.Collect(maps.Keys(named)), isCaller)}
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

// isGroup reports whether an attribute names a kind of request or of customer. Beside a caller,
// so does any other, such as a model or a tier.
func (r Reset) isGroup(name string) bool {
	if r.namesCaller {
		return !isCaller(name)
	}
	return isKind(name)
}

// Doubtful returns an attribute that the caller gave for the key of a policy which the reset leaves, if it
// may name the caller after all. It returns "" if there is none.
func (r Reset) Doubtful(p *quota.Policy) string {
	for _, name := range p.Key {
		if r.named[name] != "" && !isKind(name) {
			return name
		}
	}
	return ""
}

// isKind reports whether an attribute is known to name a kind of request or of customer.
func isKind(name string) bool { return IsRoute(name) || name == "method" || name == "plan" }

var callerName = regexp.MustCompile(`(?i)^(ip|sub|uid|msisdn|(customer|tenant|account|user|email)[_.-]?(id|name)?|` +
	`(ip|email)[_.-]?address|phone([_.-]?(number|no))?|mobile[_.-]?(phone|number|no)|device[_.-]?id)$`)

// isCaller reports whether an attribute is known to say who is calling.
func isCaller(name string) bool { return callerName.MatchString(name) || secrecy.InRequest(name) }
