package quota

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// lookup finds the policies that match a request without visiting the others. The tables of a group
// yield candidates, and a matcher checks what the tables did not. Policies are named by their position in the set.
type lookup struct {
	policies []Policy
	all      *group
	// matchers are shared between policies, so that they stay in the CPU cache.
	matchers []*matcher
	// stages holds the stage of each policy.
	stages []string
	// needsRoute and needsLowerRoute spare the parsing when no policy would use it.
	needsRoute, needsLowerRoute bool
}

func newLookup(policies []Policy, usable []int) *lookup {
	l := &lookup{policies: policies, matchers: make([]*matcher, len(policies)), stages: make([]string, len(policies))}
	var filings []*filing
	for _, i := range usable {
		p := &policies[i]
		l.stages[i] = p.Stage()
		for attribute := range p.patterns() {
			l.needsRoute = l.needsRoute || attribute == routeAttribute
		}
		match, ignoreCase := p.matching()
		l.needsLowerRoute = l.needsLowerRoute || ignoreCase || p.exempting().ignoreCase
		filings = append(filings, &filing{policy: i, ignoreCase: ignoreCase, unfiled: match, undecided: maps.Clone(match)})
	}
	l.all = newGroup(filings)

	shared := map[string]*matcher{}
	for _, f := range filings {
		except := policies[f.policy].exempting()
		identity := fmt.Sprintf("%q %t %q %t %t", f.undecided, f.ignoreCase, except.entries, except.ignoreCase, except.ignoreGlobCase)
		if shared[identity] == nil {
			shared[identity] = newMatcher(f.undecided, f.ignoreCase, except)
		}
		l.matchers[f.policy] = shared[identity]
	}
	return l
}

// find returns the matching policies in ascending order. It uses buffer's memory if that suffices.
func (l *lookup) find(buffer []int, attributes map[string]string) []int {
	found := l.findRoute(buffer, l.parse(attributes))
	if l.needsRoute && attributes[otherRoutePrefix+"1"] != "" {
		found = l.withOtherRoutes(found, attributes)
	}
	return slices.DeleteFunc(found, func(i int) bool { return inOtherStage(l.stages[i], attributes) })
}

func (l *lookup) findParsed(buffer []int, r request) []int {
	found := l.all.find(buffer[:0], &r)
	slices.Sort(found)
	return slices.DeleteFunc(slices.Compact(found), func(i int) bool { return !l.matchers[i].matches(&r) })
}

func (l *lookup) parse(attributes map[string]string) request {
	r := request{attributes: attributes}
	if !l.needsRoute {
		return r
	}
	if sent, ok := splitRoute(attributes[routeAttribute]); ok {
		r.hasRoute, r.route = true, sent.canonical()
		r.respelled = r.route != sent || strings.Contains(sent.path, "%")
		if l.needsLowerRoute {
			r.lowerRoute = route{r.route.method, strings.ToLower(r.route.path)}
		}
	}
	return r
}
