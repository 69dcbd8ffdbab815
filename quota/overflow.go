package quota

import (
	"fmt"
	"slices"
)

func overflowIDs(policies []Policy) map[string]bool {
	ids := map[string]bool{}
	for i := range policies {
		if id := policies[i].Overflow; id != "" {
			ids[id] = true
		}
	}
	return ids
}

// withoutIdleOverflows removes the overflow quotas that none of the limits names.
func (x *Index) withoutIdleOverflows(limits []Limit) []Limit {
	if len(x.overflows) == 0 {
		return limits
	}
	var few [4]string
	named := few[:0]
	for i := range limits {
		if id := limits[i].Policy.Overflow; id != "" {
			named = append(named, id)
		}
	}
	return slices.DeleteFunc(limits, func(l Limit) bool { return x.overflows[l.Policy.ID] && !slices.Contains(named, l.Policy.ID) })
}

// checkOverflows makes sure that each overflow quota is charged from one meter, in its unit and for its customer.
func checkOverflows(policies []Policy, report func(policy int, p Problem)) {
	overflows := overflowIDs(policies)
	if len(overflows) == 0 {
		return
	}
	byID := make(map[string]*Policy, len(policies))
	direct := map[string]*Policy{} // by meter: a quota that is nobody's overflow
	for i := range policies {
		p := &policies[i]
		if byID[p.ID] = p; p.Algorithm == Quota && !overflows[p.ID] {
			direct[p.MeterName()] = p
		}
	}
	feeders := map[string]*Policy{} // by the meter that they overflow to
	for i := range policies {
		p := &policies[i]
		if p.Overflow == "" {
			continue
		}
		var c checks
		if to := byID[p.Overflow]; to == nil || to.Algorithm != Quota {
			c.want(false, "overflow", fmt.Sprintf("names %s, which is not a quota in this set", p.Overflow),
				"include a policy with that id and algorithm: quota, even if it is already applied")
		} else {
			if feeders[to.MeterName()] == nil {
				feeders[to.MeterName()] = p
			}
			c.overflow(p, to, direct[to.MeterName()], feeders[to.MeterName()])
		}
		for _, problem := range c {
			report(i, problem)
		}
	}
}

func (c *checks) overflow(p, to, direct, feeder *Policy) {
	want := func(ok bool, reason, remedy string) { c.want(ok, "overflow", "names "+to.ID+", "+reason, remedy) }
	if to.MeterName() == p.MeterName() {
		want(false, "which counts on the same meter", "name a quota with a meter of its own")
		return
	}
	want(to.Overflow == "", "which has an overflow itself", "remove one of the two")
	want(!to.Shadow, "which is a shadow policy", "name a quota that is enforced")
	want(slices.Equal(to.Key, p.Key) && to.countsExactRoutes() == p.countsExactRoutes(), fmt.Sprintf("which counts by %q", to.Key), "give both the same key and ignoreRouteCase")
	want(to.IPv4Prefix == p.IPv4Prefix && to.ipv6Bits() == p.ipv6Bits(), "which counts by other networks", "give both the same ipv4Prefix and ipv6Prefix")
	want(to.Unit == p.Unit, fmt.Sprintf("which counts the unit %q", to.Unit), "give both the same unit")
	want(len(to.Bill) == 0 || to.Bill.normal() == p.Bill.normal(), "which has another bill", "remove bill from "+to.ID+", since credits follow their plan")
	if direct != nil {
		want(false, "whose meter "+direct.ID+" charges directly", "give "+direct.ID+" another meter, with limit: 0 and this overflow")
	}
	want(feeder.MeterName() == p.MeterName(), "which also takes the overflow of "+feeder.ID+" on another meter", "use one overflow meter for each meter")
}
