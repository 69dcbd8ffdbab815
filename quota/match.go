package quota

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/clientip"
)

// glob is the text around the stars of a pattern. A star matches any text.
type glob []string

func newGlob(pattern string) glob { return strings.Split(pattern, "*") }

func (g glob) literal() bool  { return len(g) == 1 }
func (g glob) prefix() bool   { return len(g) == 2 && g[1] == "" }
func (g glob) anything() bool { return g.prefix() && g[0] == "" }

func (g glob) severalStars() bool { return len(g) > 2 }

func (g glob) matches(value string) bool {
	if g.literal() {
		return value == g[0]
	}
	rest, ok := strings.CutPrefix(value, g[0])
	for i := 1; ok && i < len(g)-1; i++ {
		_, rest, ok = strings.Cut(rest, g[i])
	}
	return ok && strings.HasSuffix(rest, g[len(g)-1])
}

const ipAttribute = "ip"

// parseNetwork reads a CIDR pattern. An IPv6 address in ip is one too, or it would never match behind a gateway.
func parseNetwork(attribute, pattern string) (netip.Prefix, bool) {
	if attribute == ipAttribute && !strings.Contains(pattern, "/") {
		pattern += "/128"
	}
	n, err := netip.ParsePrefix(pattern)
	return clientip.Normalise(n), err == nil
}

// parseClient reads a request's address or IPv6 /64.
func parseClient(value string) (netip.Prefix, bool) {
	text, isPrefix := strings.CutSuffix(value, "/64")
	address, err := netip.ParseAddr(text)
	client := netip.PrefixFrom(address.Unmap(), clientip.Bits)
	if !isPrefix {
		address = clientip.Unwrap(address)
		client = netip.PrefixFrom(address, address.BitLen())
	}
	return client, err == nil && client.IsValid()
}

// request holds a request's attributes, with the route parsed once for all policies.
type request struct {
	attributes map[string]string
	hasRoute   bool
	// route is canonical, and lowerRoute has its path in lower case.
	route, lowerRoute route
	// respelled says that the route was not sent in canonical form, or has escapes.
	respelled bool
}

// condition is the compiled form of one attribute's patterns.
type condition struct {
	attribute  string
	literals   []string // sorted
	globs      []glob
	networks   []netip.Prefix
	routes     []routePattern
	ignoreCase bool
	// asSent holds the route patterns with a star, as text. Normalisation must not take
	// a request out of a policy: "GET /v1/" matches "GET /v1/*" although "GET /v1" does not.
	asSent []glob
	// lowerAsSent and lowerGlobs repeat asSent and a route's globs in lower case, if the condition ignores case.
	lowerAsSent, lowerGlobs []glob
}

// lowerText returns the route as it was sent, in lower case.
func (r *request) lowerText() string { return strings.ToLower(r.attributes[routeAttribute]) }

func lowerGlobs(globs []glob) (lower []glob) {
	for _, g := range globs {
		lower = append(lower, newGlob(strings.ToLower(strings.Join(g, "*"))))
	}
	return lower
}

func newCondition(attribute string, patterns Patterns, ignoreCase bool) condition {
	c := condition{attribute: attribute, ignoreCase: ignoreCase}
	for _, pattern := range patterns {
		g := newGlob(pattern)
		if attribute == routeAttribute {
			if r, ok := parseRoutePattern(pattern, ignoreCase); ok {
				c.routes = append(c.routes, r)
				if !g.literal() {
					c.asSent = append(c.asSent, g)
				}
				continue
			}
		}
		if !g.literal() {
			c.globs = append(c.globs, g)
			continue
		}
		c.literals = append(c.literals, pattern)
		if n, ok := parseNetwork(attribute, pattern); ok {
			c.networks = append(c.networks, n)
		}
	}
	slices.Sort(c.literals)

	if ignoreCase && attribute == routeAttribute {
		c.lowerAsSent = lowerGlobs(c.asSent)
		c.lowerGlobs = lowerGlobs(c.globs)
	}
	return c
}

func (c *condition) holds(r *request) bool {
	if r.hasRoute {
		canonical := r.route
		if c.ignoreCase {
			canonical = r.lowerRoute
		}
		for i := range c.routes {
			if c.routes[i].matches(canonical) {
				return true
			}
		}
	}
	value := r.attributes[c.attribute]
	if _, ok := slices.BinarySearch(c.literals, value); ok || value == "" {
		return ok
	}
	if anyMatches(c.globs, value) || r.respelled && anyMatches(c.asSent, value) {
		return true
	}
	if c.holdsInLowerCase(r) {
		return true
	}
	if len(c.networks) == 0 {
		return false
	}
	client, ok := parseClient(value)
	return ok && slices.ContainsFunc(c.networks, client.Overlaps)
}

func (c *condition) holdsInLowerCase(r *request) bool {
	if r.hasRoute && len(c.lowerGlobs) > 0 && anyMatches(c.lowerGlobs, r.lowerText()) {
		return true
	}
	return r.respelled && len(c.lowerAsSent) > 0 && anyMatches(c.lowerAsSent, r.lowerText())
}

func anyMatches(globs []glob, value string) bool {
	return slices.ContainsFunc(globs, func(g glob) bool { return g.matches(value) })
}

// matcher decides whether one policy applies to a request.
type matcher struct {
	match  []condition
	except [][]condition
}

func newMatcher(match Conditions, matchIgnoresCase bool, except exemptions) *matcher {
	compile := func(all Conditions, ignoreCase bool) (compiled []condition) {
		for _, attribute := range slices.Sorted(maps.Keys(all)) {
			compiled = append(compiled, newCondition(attribute, all[attribute], ignoreCase))
		}
		return compiled
	}
	m := &matcher{match: compile(match, matchIgnoresCase)}
	for _, exemption := range except.entries {
		compiled := compile(exemption, except.ignoreCase)
		for i := range compiled {
			compiled[i].asSent = nil // "/public/../admin" is not exempt under "/public/*"
			compiled[i].lowerAsSent = nil
			if !except.ignoreGlobCase {
				compiled[i].lowerGlobs = nil
			}
		}
		m.except = append(m.except, compiled)
	}
	return m
}

func (m *matcher) matches(r *request) bool { return allHold(m.match, r) && !m.exempts(r) }

func (m *matcher) exempts(r *request) bool {
	return slices.ContainsFunc(m.except, func(conditions []condition) bool { return allHold(conditions, r) })
}

func allHold(conditions []condition, r *request) bool {
	for i := range conditions {
		if !conditions[i].holds(r) {
			return false
		}
	}
	return true
}
