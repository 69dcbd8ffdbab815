package quota

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// maxTried is the most policies with one condition that are tried in turn. More of them form a group.
const maxTried = 4

// group files each of some policies under its rarest condition.
type group struct {
	unconditional []candidate
	attributes    []*attributeTable
	// routes, lowerRoutes and routesAsSent serve the three forms of a request's route.
	routes, lowerRoutes routeTree
	routesAsSent        textTable[candidate]
	// lowerAsSent and lowerGlobs file the fields of a condition that have these names.
	lowerAsSent, lowerGlobs textTable[candidate]
}

// candidate is a policy, or else a group of policies that share a condition and are filed under their other ones.
type candidate struct {
	policy int
	group  *group
}

type attributeTable struct {
	name     string
	text     textTable[candidate]
	networks networkTable
}

// filing is a policy on its way into the tables.
type filing struct {
	policy     int
	ignoreCase bool
	// unfiled are the conditions that no table holds yet, and undecided those that a matcher must check.
	unfiled, undecided Conditions
}

func newGroup(policies []*filing) *group {
	type conditionID struct {
		attribute, patterns string
		ignoreCase          bool
	}
	g := &group{}
	uses := countUses(policies)
	sharing := map[conditionID][]*filing{}
	for _, p := range policies {
		if len(p.unfiled) == 0 {
			g.unconditional = append(g.unconditional, candidate{policy: p.policy})
			continue
		}
		attribute := uses.rarest(p.unfiled)
		id := conditionID{attribute, fmt.Sprintf("%q", p.unfiled[attribute]), p.ignoreCase}
		sharing[id] = append(sharing[id], p)
	}

	for id, sharers := range sharing {
		g.file(sharers, newCondition(id.attribute, sharers[0].unfiled[id.attribute], id.ignoreCase))
	}
	return g
}

// patternUses counts the policies that have each pattern.
type patternUses map[attributePattern]int

type attributePattern struct{ attribute, pattern string }

func countUses(policies []*filing) patternUses {
	uses := patternUses{}
	for _, p := range policies {
		for attribute, patterns := range p.unfiled {
			for _, pattern := range patterns {
				uses[attributePattern{attribute, pattern}]++
			}
		}
	}
	return uses
}

// rarest returns the attribute whose patterns the fewest policies share.
func (u patternUses) rarest(all Conditions) string {
	sharers := func(attribute string) (most int) {
		for _, pattern := range all[attribute] {
			most = max(most, u[attributePattern{attribute, pattern}])
		}
		return most
	}
	return slices.MinFunc(slices.Sorted(maps.Keys(all)), func(a, b string) int { return cmp.Compare(sharers(a), sharers(b)) })
}

// file adds policies that all have the condition c.
func (g *group) file(policies []*filing, c condition) {
	decided := tablesDecide(c)
	for _, p := range policies {
		delete(p.unfiled, c.attribute)
		if decided {
			delete(p.undecided, c.attribute)
		}
	}

	if len(policies) > maxTried {
		g.add(candidate{group: newGroup(policies)}, c)
		return
	}
	for _, p := range policies {
		g.add(candidate{policy: p.policy}, c)
	}
}

// tablesDecide reports whether the tables yield a policy filed under c only when c holds.
func tablesDecide(c condition) bool {
	for _, g := range slices.Concat(c.globs, c.asSent) {
		if g.severalStars() || g.anything() { // "*" also requires a value
			return false
		}
	}
	for _, r := range c.routes {
		partOfSegment := !r.deep && !r.last.literal() && !r.last.anything() // a table would let it span several
		if partOfSegment || r.last.severalStars() || slices.ContainsFunc(r.parents, glob.severalStars) {
			return false
		}
	}
	return true
}

func (g *group) add(item candidate, c condition) {
	tree := &g.routes
	if c.ignoreCase {
		tree = &g.lowerRoutes
	}
	for _, r := range c.routes {
		tree.add(item, r)
	}
	for _, pattern := range c.asSent {
		g.routesAsSent.add(item, pattern)
	}
	for _, pattern := range c.lowerAsSent {
		g.lowerAsSent.add(item, pattern)
	}
	for _, pattern := range c.lowerGlobs {
		g.lowerGlobs.add(item, pattern)
	}
	for _, literal := range c.literals {
		g.table(c.attribute).text.add(item, glob{literal})
	}
	for _, pattern := range c.globs {
		g.table(c.attribute).text.add(item, pattern)
	}
	for _, n := range c.networks {
		g.table(c.attribute).networks.add(item, n)
	}
}

func (g *group) table(attribute string) *attributeTable {
	i, ok := slices.BinarySearchFunc(g.attributes, attribute, func(t *attributeTable, name string) int { return cmp.Compare(t.name, name) })
	if !ok {
		g.attributes = slices.Insert(g.attributes, i, &attributeTable{name: attribute})
	}
	return g.attributes[i]
}

// find appends the policies that may match a request, some of them more than once.
func (g *group) find(policies []int, r *request) []int {
	found := append(make([]candidate, 0, 16), g.unconditional...)
	for _, t := range g.attributes {
		value := r.attributes[t.name]
		found = t.networks.find(t.text.find(found, value), value)
	}
	if r.hasRoute {
		found = g.routes.find(found, r.route)
		if r.lowerRoute != (route{}) {
			found = g.lowerRoutes.find(found, r.lowerRoute)
		}
		if r.respelled {
			found = g.routesAsSent.find(found, r.attributes[routeAttribute])
			found = g.lowerAsSent.find(found, r.lowerText())
		}
		if g.lowerGlobs.starred != nil {
			found = g.lowerGlobs.find(found, r.lowerText())
		}
	}

	for i, c := range found {
		if c.group == nil {
			policies = append(policies, c.policy)
		} else if !slices.Contains(found[:i], c) {
			policies = c.group.find(policies, r)
		}
	}
	return policies
}
