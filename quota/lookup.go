package quota

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// lookup finds the policies that match a request without visiting the others. Each policy is filed
// under its rarest condition. The tables yield candidates, and each candidate's matcher decides.
// Policies are named by their position in the set.
type lookup struct {
	matchers      []matcher
	unconditional []int
	attributes    []*attributeTable
	// routes, lowerRoutes and routesAsSent serve the three forms of a request's route.
	routes, lowerRoutes routeTree
	routesAsSent        textTable
	// needsRoute and needsLowerRoute spare the parsing when no policy would use it.
	needsRoute, needsLowerRoute bool
}

func newLookup(policies []Policy, usable []int) *lookup {
	l := &lookup{matchers: make([]matcher, len(policies))}
	type use struct{ attribute, pattern string }
	uses := map[use]int{}
	for _, i := range usable {
		for attribute, pattern := range policies[i].patterns() {
			uses[use{attribute, pattern}]++
			l.needsRoute = l.needsRoute || attribute == routeAttribute
		}
		l.needsLowerRoute = l.needsLowerRoute || policies[i].IgnoreRouteCase
	}
	for _, i := range usable {
		l.matchers[i] = newMatcher(&policies[i])
		all := policies[i].Conditions()
		if len(all) == 0 {
			l.unconditional = append(l.unconditional, i)
			continue
		}
		sharers := func(c condition) (most int) {
			for _, pattern := range all[c.attribute] {
				most = max(most, uses[use{c.attribute, pattern}])
			}
			return most
		}
		l.add(i, slices.MinFunc(l.matchers[i].match, func(a, b condition) int { return cmp.Compare(sharers(a), sharers(b)) }))
	}
	return l
}

func (l *lookup) add(policy int, c condition) {
	tree := &l.routes
	if c.ignoreCase {
		tree = &l.lowerRoutes
	}
	for _, r := range c.routes {
		tree.add(policy, r)
	}
	for _, g := range c.asSent {
		l.routesAsSent.add(policy, g)
	}
	for _, literal := range c.literals {
		l.table(c.attribute).text.add(policy, glob{literal})
	}
	for _, g := range c.globs {
		l.table(c.attribute).text.add(policy, g)
	}
	for _, n := range c.networks {
		l.table(c.attribute).networks.add(policy, n)
	}
}

func (l *lookup) table(attribute string) *attributeTable {
	i, ok := slices.BinarySearchFunc(l.attributes, attribute, func(t *attributeTable, name string) int { return cmp.Compare(t.name, name) })
	if !ok {
		l.attributes = slices.Insert(l.attributes, i, &attributeTable{name: attribute})
	}
	return l.attributes[i]
}

// find returns the matching policies in ascending order. It uses buffer's memory if that suffices.
func (l *lookup) find(buffer []int, attributes map[string]string) []int {
	r := l.parse(attributes)
	found := append(buffer[:0], l.unconditional...) //nolint:gocritic // buffer is only memory
	for _, t := range l.attributes {
		value := attributes[t.name]
		found = t.networks.find(t.text.find(found, value), value)
	}
	if r.hasRoute {
		found = l.routes.find(found, r.route.path[1:])
		if l.needsLowerRoute {
			found = l.lowerRoutes.find(found, r.lowerRoute.path[1:])
		}
		if r.respelled {
			found = l.routesAsSent.find(found, attributes[routeAttribute])
		}
	}
	slices.Sort(found)
	return slices.DeleteFunc(slices.Compact(found), func(i int) bool { return !l.matchers[i].matches(&r) })
}

func (l *lookup) parse(attributes map[string]string) request {
	r := request{attributes: attributes}
	if !l.needsRoute {
		return r
	}
	if sent, ok := splitRoute(attributes[routeAttribute]); ok {
		r.hasRoute, r.route = true, sent.normalized()
		r.respelled = r.route != sent || strings.Contains(sent.path, "%")
		if l.needsLowerRoute {
			r.lowerRoute = route{r.route.method, strings.ToLower(r.route.path)}
		}
	}
	return r
}

type attributeTable struct {
	name     string
	text     textTable
	networks networkTable
}

// textTable files policies under a whole value, or under the text before a pattern's first star.
type textTable struct {
	whole, prefixes map[string][]int
	prefixLengths   []int
}

func (t *textTable) add(policy int, g glob) {
	if g.literal() {
		t.whole = filed(t.whole, g[0], policy)
		return
	}
	t.prefixes, t.prefixLengths = filed(t.prefixes, g[0], policy), including(t.prefixLengths, len(g[0]))
}

func (t *textTable) find(found []int, value string) []int {
	for _, n := range t.prefixLengths {
		if n <= len(value) {
			found = append(found, t.prefixes[value[:n]]...)
		}
	}
	return append(found, t.whole[value]...)
}

// networkTable files policies under a network, widened to the /64 that a gateway would send.
type networkTable struct {
	networks map[netip.Prefix][]int
	lengths  []int
}

func (t *networkTable) add(policy int, n netip.Prefix) {
	n = netip.PrefixFrom(n.Addr(), min(n.Bits(), clientBits)).Masked()
	t.networks, t.lengths = filed(t.networks, n, policy), including(t.lengths, n.Bits())
}

func (t *networkTable) find(found []int, value string) []int {
	if len(t.lengths) == 0 || value == "" {
		return found
	}
	if client, ok := parseClient(value); ok {
		for _, bits := range t.lengths {
			found = append(found, t.networks[netip.PrefixFrom(client.Addr(), bits).Masked()]...)
		}
	}
	return found
}

// routeTree files policies under the segments of a path.
type routeTree struct {
	literal     map[string]*routeTree
	placeholder *routeTree
	last        textTable
}

func (t *routeTree) add(policy int, p routePattern) {
	for _, segment := range p.parents {
		if !segment.literal() {
			t.placeholder = cmp.Or(t.placeholder, &routeTree{})
			t = t.placeholder
			continue
		}
		if t.literal == nil {
			t.literal = map[string]*routeTree{}
		}
		t.literal[segment[0]] = cmp.Or(t.literal[segment[0]], &routeTree{})
		t = t.literal[segment[0]]
	}
	t.last.add(policy, p.last)
}

func (t *routeTree) find(found []int, rest string) []int {
	for t != nil {
		found = t.last.find(found, rest)
		end := strings.IndexByte(rest, '/')
		if end < 0 {
			break
		}
		if t.placeholder != nil {
			found = t.placeholder.find(found, rest[end+1:])
		}
		t, rest = t.literal[rest[:end]], rest[end+1:]
	}
	return found
}

func filed[K comparable](table map[K][]int, key K, policy int) map[K][]int {
	if table == nil {
		table = map[K][]int{}
	}
	table[key] = append(table[key], policy)
	return table
}

func including(list []int, n int) []int {
	if slices.Contains(list, n) {
		return list
	}
	return append(list, n)
}
