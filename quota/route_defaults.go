package quota

import (
	"slices"
	"strings"
)

// matching returns the conditions of match as they apply, and whether they ignore the case of a route.
// Frameworks answer HEAD with the handler for GET, and many serve /Login like /login.
func (p *Policy) matching() (all Conditions, ignoreCase bool) {
	all = p.Conditions()
	if p.Former.Waiting() || len(all[routeAttribute]) == 0 {
		return all, p.IgnoreRouteCase
	}

	if !p.namesHead() {
		routes := slices.Clone(all[routeAttribute])
		for _, pattern := range all[routeAttribute] {
			if rest, isGet := cutMethod(pattern, "GET"); isGet {
				routes = append(routes, "HEAD "+rest)
			}
		}
		all[routeAttribute] = routes
	}
	return all, p.IgnoreRouteCase || !p.ExactRouteCase
}

// matcher compiles all conditions of the policy.
func (p *Policy) matcher() *matcher {
	match, ignoreCase := p.matching()
	return newMatcher(match, ignoreCase, p.Except, p.IgnoreRouteCase)
}

// namesHead reports whether match has a route for HEAD. Such a policy tells it from GET itself.
func (p *Policy) namesHead() bool {
	isHead := func(pattern string) bool {
		_, found := cutMethod(pattern, "HEAD")
		return found
	}
	return isHead(p.Match[routeAttribute]) || slices.ContainsFunc(p.MatchAny[routeAttribute], isHead)
}

func cutMethod(pattern, method string) (rest string, found bool) {
	first, rest, found := strings.Cut(strings.TrimLeft(pattern, " "), " ")
	return rest, found && strings.EqualFold(first, method)
}

// countsHeadApart reports whether HEAD and GET have different keys.
func (p *Policy) countsHeadApart() bool { return p.MeterNamesHead || p.namesHead() }

// markHeadMeters makes all quotas of a meter count HEAD apart if one does. A request would otherwise be billed in two records.
func markHeadMeters(policies []Policy) {
	meters := map[string]bool{}
	for i := range policies {
		if p := &policies[i]; p.Algorithm == Quota && p.keyHasRoute() && p.namesHead() {
			meters[p.MeterName()] = true
		}
	}

	for i := range policies {
		if p := &policies[i]; p.Algorithm == Quota && meters[p.MeterName()] {
			p.MeterNamesHead = true
		}
	}
}

func (p *Policy) keyHasRoute() bool { return slices.Contains(p.Key, routeAttribute) }

// countsExactRoutes reports whether routes that differ in letter case have different keys.
func (p *Policy) countsExactRoutes() bool { return p.keyHasRoute() && p.ExactRouteCase }
