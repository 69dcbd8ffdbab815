// Package reach finds the changes of policies that hit far more requests than their author probably meant.
package reach

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirhq/weir/quota"
)

// Warnings compares the policies before and after a change. It names no values but plans, since others may be secret.
func Warnings(before, after []quota.Policy) (warnings []string) {
	former := make(map[string]*quota.Policy, len(before))
	for i := range before {
		former[before[i].ID] = &before[i]
	}
	wasOverflow := overflowIDs(before)
	isOverflow := overflowIDs(after)

	for i := range after {
		is := &after[i]
		was := former[is.ID]
		if was == nil || is.Shadow || is.Unreadable != nil {
			continue
		}
		for _, text := range widenings(was, is) {
			warnings = append(warnings, is.ID+": "+text)
		}
		if wasOverflow[is.ID] && !isOverflow[is.ID] {
			warnings = append(warnings, fmt.Sprintf("%s: is no longer an overflow, which is charged only when a plan is used up. It now charges %s from their first request. "+
				"If that is a mistake, put overflow: %[1]s back into the plan's quota", is.ID, everybodyWith(selectors(is))))
		}
	}
	return slices.Concat(warnings, newDenials(before, after), newMissedOverflows(before, after), newCaughtPlans(before, after))
}

func everybodyWith(attributes []string) string {
	if len(attributes) == 0 {
		return "everybody"
	}
	return "everybody with a matching " + strings.Join(attributes, " and ")
}

func widenings(was, is *quota.Policy) (texts []string) {
	remaining := selectors(is)
	if lost := dropped(selectors(was), remaining); lost != "" {
		texts = append(texts, fmt.Sprintf("no longer selects by %s, so it applies to %s; if that is a mistake, restore its match", lost, everybodyWith(remaining)))
	}

	if len(was.Except) > 0 && len(is.Except) == 0 {
		texts = append(texts, "no longer exempts any request; if that is a mistake, restore its except")
	}

	if lost := dropped(was.Key, is.Key); lost != "" && len(is.Key) > 0 { // quota.Lint warns of an empty key
		texts = append(texts, fmt.Sprintf("no longer counts by %s, so all requests with the same %s share one limit; if that is a mistake, restore its key",
			lost, strings.Join(is.Key, " and ")))
	}
	return texts
}

// selectors returns the attributes of which a policy matches only some values.
func selectors(p *quota.Policy) []string {
	conditions := p.Conditions()
	maps.DeleteFunc(conditions, func(_ string, patterns quota.Patterns) bool {
		return slices.Contains(patterns, "*") || slices.Contains(patterns, "/*")
	})
	return slices.Sorted(maps.Keys(conditions))
}

// dropped names the attributes that a list has lost, unless a new one may have taken their place.
func dropped(was, is []string) string {
	if len(without(is, was)) > 0 {
		return ""
	}
	return strings.Join(without(was, is), " and ")
}

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}
