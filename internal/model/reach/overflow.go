package reach

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirhq/weir/quota"
)

// missedOverflow is a quota whose overflow quota does not match its requests, and so takes none of their costs.
type missedOverflow struct {
	quota, overflow string
	// attribute has the values that the overflow quota lacks.
	attribute string
}

// Problem implements Mistake.
func (m missedOverflow) Problem() string {
	return fmt.Sprintf("%s: applies to a value of %s that its overflow quota, %s, does not apply to. "+
		"So those requests are denied at the limit of %[1]s, even if they have credits",
		m.quota, m.attribute, m.overflow)
}

// Remedy implements Mistake.
func (m missedOverflow) Remedy() string { return "add that value to the match of " + m.overflow }

// MayBeMeant implements Mistake.
func (missedOverflow) MayBeMeant() bool { return false }

// missedOverflows finds the quotas that never reach their overflow, or have nothing else for some requests.
// A quota with a limit of its own may offer its overflow to only some of its plans.
func missedOverflows(policies []quota.Policy) (found []missedOverflow) {
	for i := range policies {
		p := &policies[i]
		if p.Overflow == "" {
			continue
		}
		at := slices.IndexFunc(policies, func(other quota.Policy) bool { return other.ID == p.Overflow })
		if at < 0 {
			continue
		}

		to := &policies[at]
		own := p.Conditions()
		conditions := to.Conditions()
		for _, attribute := range slices.Sorted(maps.Keys(conditions)) {
			missed := countMissed(attribute, own[attribute], conditions[attribute])
			all := missed == len(own[attribute])
			if missed > 0 && (all || hasLimitOfZero(p)) {
				found = append(found, missedOverflow{p.ID, to.ID, attribute})
			}
		}
	}
	return found
}

// countMissed counts the plain values that no pattern matches. It does not judge globs, routes and networks.
func countMissed(attribute string, values, patterns quota.Patterns) (missed int) {
	probe := quota.Policy{
		ID: "probe", MatchAny: quota.Conditions{attribute: patterns},
		Algorithm: quota.Concurrency, Numbers: quota.Numbers{Limit: new(int64(1))},
	}
	index := quota.NewIndex(quota.Set{Policies: []quota.Policy{probe}}, nil)

	for _, value := range values {
		if !strings.ContainsAny(value, "*/") && len(index.Resolve(map[string]string{attribute: value})) == 0 {
			missed++
		}
	}
	return missed
}

// newMissedOverflows warns of those that a change creates.
func newMissedOverflows(before, after []quota.Policy) (warnings []string) {
	former := missedOverflows(before)
	for _, m := range missedOverflows(after) {
		if !slices.Contains(former, m) {
			warnings = append(warnings, warning(m))
		}
	}
	return warnings
}
