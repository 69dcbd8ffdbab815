package quota

import "strings"

// features lists what nodes of the first release would misread. Nodes announce these names, so they never change.
// A new one also needs an entry in numberedFeatures of internal/rpc/wire.
var features = []struct {
	name   string
	usedBy func(*Policy) bool
}{
	{"bill", func(p *Policy) bool { return len(p.Bill) > 0 }},
	{"breakdown", func(p *Policy) bool { return len(p.Breakdown) > 0 }},
	{"cidr", anyPattern(func(attribute, pattern string) bool {
		_, ok := parseNetwork(attribute, pattern)
		return ok
	})},
	{"denial", func(p *Policy) bool { return p.Denial != Denial{} }},
	{"description", func(p *Policy) bool { return p.Description != "" }},
	{"except", func(p *Policy) bool { return len(p.Except) > 0 }},
	{"ignoreRouteCase", func(p *Policy) bool { return p.IgnoreRouteCase }},
	{"innerWildcard", anyPattern(func(_, pattern string) bool { return strings.Contains(strings.TrimSuffix(pattern, "*"), "*") })},
	{"ipPrefix", func(p *Policy) bool { return p.IPv4Prefix != 0 || p.IPv6Prefix != 0 }},
	{"keyDefaults", func(p *Policy) bool { return p.IPv6Prefix == eachAddress }},
	{"leasedQuota", func(p *Policy) bool { return p.Enforcement == Leased && p.Algorithm == Quota }},
	{"lockFor", func(p *Policy) bool { return p.LockFor != 0 }},
	{"longBorrowWait", func(p *Policy) bool { return p.BorrowWait != nil && *p.BorrowWait > Duration(DefaultBorrowWait) }},
	{"matchList", func(p *Policy) bool { return len(p.MatchAny) > 0 }},
	{"maxWait", func(p *Policy) bool { return p.MaxWait != 0 }},
	{"onMissingKey", func(p *Policy) bool { return p.OnMissingKey != "" && p.OnMissingKey != MissingShare }},
	{"overdraft", func(p *Policy) bool { return p.Overdraft != nil }},
	{"overflow", func(p *Policy) bool { return p.Overflow != "" }},
	{"quota", func(p *Policy) bool { return p.Algorithm == Quota }},
	{"resetDate", func(p *Policy) bool { return p.ResetDate != "" }},
	{"routePattern", anyPattern(func(attribute, pattern string) bool {
		r, ok := parseRoutePattern(pattern, false)
		return attribute == routeAttribute && ok && (r.method == "" || strings.Contains(pattern, "{") || NormalizeRoute(pattern) != pattern)
	})},
	{"secret", func(p *Policy) bool { return len(p.Secret) > 0 }},
	{"unit", func(p *Policy) bool { return p.Unit != "" }},
	{"wholeLimits", func(p *Policy) bool {
		_, refusedBefore := p.regionalOverdraftObstacle()
		return p.Overdraft != nil && refusedBefore
	}},
	{"wholeSlots", func(p *Policy) bool { return p.Overdraft != nil && p.Algorithm == Concurrency }},
}

func anyPattern(is func(attribute, pattern string) bool) func(*Policy) bool {
	return func(p *Policy) bool {
		for attribute, pattern := range p.patterns() {
			if is(attribute, pattern) {
				return true
			}
		}
		return false
	}
}

// Features returns the sorted names of the features that a node must support to apply the policy.
// It is empty for a policy that every version understands.
func (p *Policy) Features() (names []string) {
	for _, f := range features {
		if f.usedBy(p) {
			names = append(names, f.name)
		}
	}
	return names
}

// SupportedFeatures returns the sorted names of the features that this version supports.
func SupportedFeatures() (names []string) {
	for _, f := range features {
		names = append(names, f.name)
	}
	return names
}
