package reach

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

const planAttribute = "plan"

// caughtPlan has policies of its own, but the catch-all for unknown plans limits it too.
type caughtPlan struct{ catchAll, plan string }

// newCaughtPlans warns of those that a change creates.
func newCaughtPlans(before, after []quota.Policy) (warnings []string) {
	former := caughtPlans(before)
	for _, c := range caughtPlans(after) {
		if slices.Contains(former, c) {
			continue
		}
		at := slices.IndexFunc(after, func(p quota.Policy) bool { return p.ID == c.catchAll })
		warnings = append(warnings, fmt.Sprintf("%s: also limits plan %q, to %s. To give that plan only its own limits, add it to the except list of %[1]s.",
			c.catchAll, c.plan, limitText(&after[at])))
	}
	return warnings
}

// caughtPlans takes a policy for a catch-all if it exempts more plans than it leaves. One that
// exempts only a few is a limit for everybody else.
func caughtPlans(policies []quota.Policy) (found []caughtPlan) {
	plans := map[string]bool{}
	for i := range policies {
		for _, plan := range policies[i].Conditions()[planAttribute] {
			plans[plan] = true
		}
	}
	delete(plans, "")

	for i := range policies {
		p := &policies[i]
		exempt := exemptPlans(p)
		if len(exempt) == 0 || !limitsAllCustomers(p) {
			continue
		}

		caught := slices.DeleteFunc(slices.Sorted(maps.Keys(plans)), func(plan string) bool {
			return countMissed(planAttribute, quota.Patterns{plan}, exempt) == 0
		})
		if len(caught) >= len(exempt) {
			continue
		}
		for _, plan := range caught {
			found = append(found, caughtPlan{p.ID, plan})
		}
	}
	return found
}

func exemptPlans(p *quota.Policy) (plans quota.Patterns) {
	for _, exemption := range p.Except {
		if len(exemption) == 1 {
			plans = append(plans, exemption[planAttribute]...)
		}
	}
	return plans
}

func limitsAllCustomers(p *quota.Policy) bool {
	denies := !p.Shadow && !p.Soft && cmp.Or(p.Capacity, p.Limit) != nil
	return denies && len(without(selectors(p), []string{directory.KnownAttribute})) == 0
}

func limitText(p *quota.Policy) string {
	size := *cmp.Or(p.Capacity, p.Limit)
	switch {
	case p.Algorithm == quota.Quota:
		return fmt.Sprintf("%d per %s", size, p.Period)
	case p.Algorithm == quota.SlidingLog:
		return fmt.Sprintf("%d in any %s", size, time.Duration(p.Window))
	}

	for unit, rate := range map[string]float64{"second": p.RefillPerSecond, "minute": p.RefillPerMinute, "hour": p.RefillPerHour, "day": p.RefillPerDay} {
		if rate > 0 {
			return fmt.Sprintf("%.10g per %s", rate, unit)
		}
	}
	return fmt.Sprintf("%d at once", size)
}
