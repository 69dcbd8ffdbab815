package quota

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
)

// lintCaps warns of a hard quota that caps a soft one but can also match alone. One
// such check makes the cap the period's included amount, and so erases the overage.
func lintCaps(policies []Policy) (warnings []string) {
	var caps []*Policy
	softs := map[string][]*Policy{}
	for i := range policies {
		switch p := &policies[i]; {
		case p.Algorithm != Quota || p.unusable() != "":
		case !p.Soft:
			caps = append(caps, p)
		case !p.Unlimited:
			softs[p.MeterName()] = append(softs[p.MeterName()], p)
		}
	}

	indexes := make(map[string]*matchIndex, len(softs))
	for meter, quotas := range softs {
		indexes[meter] = newMatchIndex(quotas)
	}

	for _, hard := range caps {
		index := indexes[hard.MeterName()]
		if index == nil || accompanied(hard, cappedBy(hard, index.sameMatch(hard))) {
			continue
		}
		if capped := cappedBy(hard, index.mayOverlap(hard)); len(capped) > 0 && !accompanied(hard, capped) {
			warnings = append(warnings, fmt.Sprintf("%s: can apply to a request that the soft quota %s does not apply to. "+
				"After one such request, the bill takes the limit of %[1]s as its allowance, "+
				"so that period has no overage. Give both policies the same match, except and onMissingKey", hard.ID, capped[0].ID))
		}
	}
	return warnings
}

// cappedBy returns the soft quotas that have a lower limit than hard, for some of its requests.
func cappedBy(hard *Policy, softs []*Policy) []*Policy {
	return slices.DeleteFunc(slices.Clone(softs), func(soft *Policy) bool {
		lower := hard.Unlimited || *soft.Limit < *hard.Limit
		return !lower || exclusive(soft, hard)
	})
}

// exclusive reports whether two policies are meant for different requests, as two plans are.
func exclusive(a, b *Policy) bool {
	exempts := func(p, other *Policy) bool {
		return slices.ContainsFunc(p.Except, func(e Conditions) bool { return implies(other.Conditions(), e) })
	}
	return disjoint(a.Conditions(), b.Conditions()) || exempts(a, b) || exempts(b, a)
}

// accompanied reports whether one of the soft quotas matches whenever hard does. They may divide one of its lists among them.
func accompanied(hard *Policy, softs []*Policy) bool {
	covered := func(match Conditions) bool {
		exemptsMore := func(e Conditions) bool {
			return !disjoint(match, e) && !slices.ContainsFunc(hard.Except, func(h Conditions) bool { return implies(e, h) })
		}
		return slices.ContainsFunc(softs, func(soft *Policy) bool {
			skipsMore := soft.OnMissingKey == MissingSkip && hard.OnMissingKey != MissingSkip && hard.OnMissingKey != MissingDeny
			return implies(match, soft.Conditions()) && !skipsMore && !slices.ContainsFunc(soft.Except, exemptsMore)
		})
	}
	match := hard.Conditions()
	for attribute, patterns := range match {
		part := maps.Clone(match)
		if !slices.ContainsFunc(patterns, func(pattern string) bool {
			part[attribute] = Patterns{pattern}
			return !covered(part)
		}) {
			return true
		}
	}
	return covered(match)
}

// implies reports whether every request that meets narrow also meets wide.
func implies(narrow, wide Conditions) bool {
	for attribute, patterns := range wide {
		inside := within(attribute, patterns)
		if len(narrow[attribute]) == 0 || slices.ContainsFunc(narrow[attribute], func(p string) bool { return !inside(p) }) {
			return false
		}
	}
	return true
}

// disjoint reports whether a and b have unrelated patterns for some attribute.
func disjoint(a, b Conditions) bool {
	for attribute, ours := range a {
		if theirs, both := b[attribute]; both && !slices.ContainsFunc(ours, within(attribute, theirs)) && !slices.ContainsFunc(theirs, within(attribute, ours)) {
			return true
		}
	}
	return false
}

// within returns a test of whether a pattern is one of these, or a special case of one.
func within(attribute string, patterns Patterns) func(string) bool {
	c := newCondition(attribute, patterns, false)
	return func(pattern string) bool {
		if n, ok := parseNetwork(attribute, pattern); ok && len(c.networks) > 0 {
			return slices.ContainsFunc(c.networks, func(wide netip.Prefix) bool { return wide.Bits() <= n.Bits() && wide.Overlaps(n) })
		}
		r := request{attributes: map[string]string{attribute: pattern}, respelled: true}
		r.route, r.hasRoute = splitRoute(pattern)
		return slices.Contains(patterns, pattern) || c.holds(&r)
	}
}
