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

// routeCounting describes how a policy with route in its key tells routes apart.
func (p *Policy) routeCounting() (ignoresCase, headApart bool) {
	byRoute := slices.Contains(p.Key, routeAttribute)
	return byRoute && (p.IgnoreRouteCase || !p.ExactRouteCase), byRoute && p.namesHead()
}
