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

// reachOverPlans describes a policy that limits all customers except those of some plans.
type reachOverPlans struct {
	// caught are the plans that have policies of their own, and that it limits too.
	caught []string
	// isCatchAll says that it exempts several plans, and more than it leaves. One that exempts only a few is a limit for everybody else.
	isCatchAll bool
}

// newCaughtPlans warns of the plans that a change puts under a catch-all, however many it adds.
func newCaughtPlans(before, after []quota.Policy) (warnings []string) {
	former := reachesOverPlans(before)
	current := reachesOverPlans(after)

	for i := range after {
		p := &after[i]
		if !former[p.ID].isCatchAll && !current[p.ID].isCatchAll {
			continue
		}
		for _, plan := range current[p.ID].caught {
			if !slices.Contains(former[p.ID].caught, plan) {
				warnings = append(warnings, fmt.Sprintf("%s: also limits plan %q, to %s. To give that plan only its own limits, add it to the except list of %[1]s.",
					p.ID, plan, limitText(p)))
			}
		}
	}
	return warnings
}

// reachesOverPlans returns them by the policy's id.
func reachesOverPlans(policies []quota.Policy) map[string]reachOverPlans {
	plans := map[string]bool{}
	for i := range policies {
		for _, plan := range policies[i].Conditions()[planAttribute] {
			plans[plan] = true
		}
	}
	delete(plans, "")

	found := map[string]reachOverPlans{}
	for i := range policies {
		p := &policies[i]
		exempt := exemptPlans(p)
		if len(exempt) == 0 || !limitsAllCustomers(p) {
			continue
		}

		caught := slices.DeleteFunc(slices.Sorted(maps.Keys(plans)), func(plan string) bool {
			return countMissed(planAttribute, quota.Patterns{plan}, exempt) == 0
		})
		found[p.ID] = reachOverPlans{caught: caught, isCatchAll: len(exempt) > max(1, len(caught))}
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
