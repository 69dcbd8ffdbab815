package quota

import (
	"maps"
	"slices"
	"strings"
)

// matching returns the conditions of match as they apply, and whether they ignore the case of a route.
// Frameworks answer HEAD with the handler for GET, and many serve /Login like /login.
func (p *Policy) matching() (all Conditions, ignoreCase bool) {
	all = p.Conditions()
	if p.Former.Waiting() || !hasRoute(all) {
		return all, p.IgnoreRouteCase
	}

	if !p.namesHead() {
		all = withHead(all)
	}
	return all, p.IgnoreRouteCase || !p.ExactRouteCase
}

// exemptions are the entries of except as they apply.
type exemptions struct {
	entries []Conditions
	// ignoreCase is for route patterns that are paths, and ignoreGlobCase for others, such as "*/search".
	ignoreCase, ignoreGlobCase bool
}

// exempting returns except as it applies. A quota reads it like match, or a request that it leaves to another
// quota could be billed on both. A rate limit reads it exactly, so that no other spelling escapes the limit.
func (p *Policy) exempting() exemptions {
	if p.Algorithm != Quota || p.Former.Waiting() {
		return exemptions{entries: p.Except, ignoreCase: p.IgnoreRouteCase}
	}

	except := exemptions{ignoreCase: !p.ExactRouteCase && slices.ContainsFunc(p.Except, hasRoute), ignoreGlobCase: true}
	for _, entry := range p.Except {
		except.entries = append(except.entries, withHead(entry))
	}
	return except
}

func hasRoute(c Conditions) bool { return len(c[routeAttribute]) > 0 }

// withHead returns a copy of the conditions in which each route for GET also has one for HEAD.
func withHead(c Conditions) Conditions {
	wider := maps.Clone(c)
	for _, pattern := range c[routeAttribute] {
		if rest, isGet := cutMethod(pattern, "GET"); isGet {
			wider[routeAttribute] = append(slices.Clip(wider[routeAttribute]), "HEAD "+rest)
		}
	}
	return wider
}

// matcher compiles all conditions of the policy.
func (p *Policy) matcher() *matcher {
	match, ignoreCase := p.matching()
	return newMatcher(match, ignoreCase, p.exempting())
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
