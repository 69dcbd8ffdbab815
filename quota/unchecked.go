package quota

import (
	"iter"
	"slices"
)

// Unchecked yields the policies that count by the given attributes, and fail to match only because
// other attributes are absent, each with the names of those. It visits every policy, so use it to
// explain a request, not to decide one.
func (x *Index) Unchecked(attributes map[string]string) iter.Seq2[*Policy, []string] {
	absent := func(name string) bool { return attributes[name] == "" }
	return func(yield func(*Policy, []string) bool) {
		r := x.lookup.parse(attributes)
		for i, m := range x.fullMatchers() {
			p := &x.set.Policies[i]
			if m == nil || len(p.Key) == 0 || slices.ContainsFunc(p.Key, absent) {
				continue
			}
			if missing := m.missing(&r); len(missing) > 0 && !yield(p, missing) {
				return
			}
		}
	}
}

// newFullMatchers compiles all conditions of the usable policies. The matchers of a lookup
// omit the conditions that its tables decide.
func newFullMatchers(policies []Policy, usable []int) []*matcher {
	matchers := make([]*matcher, len(policies))
	for _, i := range usable {
		matchers[i] = policies[i].matcher()
	}
	return matchers
}

// missing returns the absent attributes that a match needs, or nil if the request rules a match out.
func (m *matcher) missing(r *request) (names []string) {
	for i := range m.match {
		if c := &m.match[i]; !c.holds(r) {
			if r.attributes[c.attribute] != "" || c.attribute == knownAttribute { // which no caller can give
				return nil
			}
			names = append(names, c.attribute)
		}
	}
	if exemptions := (matcher{except: m.except}); !exemptions.matches(r) {
		return nil
	}
	return names
}
