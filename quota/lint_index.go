package quota

import (
	"fmt"
	"slices"
	"strings"
)

// matchIndex finds policies by their match, so that lint need not compare every pair.
type matchIndex struct {
	all     []*Policy
	byMatch map[string][]*Policy
	// byValue has the positions of the policies whose patterns for an attribute are all plain.
	byValue map[attributePattern][]int
	// rest has the positions of the others, for each attribute that is plain in most policies.
	rest map[string][]int
}

func newMatchIndex(policies []*Policy) *matchIndex {
	x := &matchIndex{all: policies, rest: map[string][]int{}}
	plainIn := map[string][]int{}
	for i, p := range policies {
		x.byMatch = filed(x.byMatch, matchText(p), p)
		for attribute, patterns := range p.Conditions() {
			if !arePlain(attribute, patterns) {
				continue
			}
			plainIn[attribute] = append(plainIn[attribute], i)
			for _, value := range patterns {
				x.byValue = filed(x.byValue, attributePattern{attribute, value}, i)
			}
		}
	}

	for attribute, plain := range plainIn {
		if 2*len(plain) <= len(policies) {
			continue
		}
		var rest []int
		for i := range policies {
			if _, found := slices.BinarySearch(plain, i); !found {
				rest = append(rest, i)
			}
		}
		x.rest[attribute] = rest
	}
	return x
}

// arePlain reports whether each pattern matches only its own text.
func arePlain(attribute string, patterns Patterns) bool {
	return attribute != routeAttribute && !slices.ContainsFunc(patterns, func(pattern string) bool {
		_, isNetwork := parseNetwork(attribute, pattern)
		return isNetwork || strings.Contains(pattern, "*")
	})
}

func matchText(p *Policy) string { return fmt.Sprintf("%q", p.Conditions()) }

func (x *matchIndex) sameMatch(p *Policy) []*Policy { return x.byMatch[matchText(p)] }

// mayOverlap returns the policies in their order, without most of those that are disjoint from p.
func (x *matchIndex) mayOverlap(p *Policy) []*Policy {
	var narrowest [][]int
	fewest := len(x.all)
	for attribute, patterns := range p.Conditions() {
		rest, indexed := x.rest[attribute]
		if !indexed || !arePlain(attribute, patterns) {
			continue
		}

		lists := [][]int{rest}
		count := len(rest)
		for _, value := range patterns {
			list := x.byValue[attributePattern{attribute, value}]
			lists = append(lists, list)
			count += len(list)
		}
		if count < fewest {
			narrowest = lists
			fewest = count
		}
	}
	if narrowest == nil {
		return x.all
	}

	positions := slices.Concat(narrowest...)
	slices.Sort(positions)
	found := make([]*Policy, 0, fewest)
	for _, i := range slices.Compact(positions) {
		found = append(found, x.all[i])
	}
	return found
}
