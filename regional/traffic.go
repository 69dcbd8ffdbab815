package regional

import (
	"time"

	"github.com/weirhq/weir/internal/model/stage"
)

// Traffic describes a node's checks in their last hour, or since its policies last changed. It holds no attribute values.
type Traffic struct {
	Since time.Time
	// Checks leaves out looks. Unmatched ones were counted by no policy.
	Checks, Unmatched int64
	// Matched counts checks by policy id, and MissingKey those of them that lacked a key attribute.
	// Unlimited rate limits are not counted, and overflow quotas only when they are asked.
	Matched, MissingKey map[string]int64
	// Attributes are the sorted names that a sample of the checks had, at most 200.
	Attributes []string
	// Units tells of each unit of the policies whether a check or a correction had a cost in it.
	Units map[string]bool
}

// Traffic tells which policies recent checks matched.
func (l *Limiter) Traffic() Traffic {
	c, names := l.traffic.Report(time.Now())
	units := map[string]bool{}
	for unit := range l.policies.Load().units {
		units[unit] = l.traffic.UnitSeenSince(unit, c.Since)
	}
	return Traffic{Since: c.Since, Checks: c.Checks, Unmatched: c.Unmatched, Matched: c.Matched, MissingKey: c.MissingKey, Attributes: names, Units: units}
}

func (l *Limiter) leasedWithID() map[string]int64 {
	c, _ := l.traffic.Report(time.Now())
	return c.LeasedWithID
}

func (l *Limiter) stageCounts() stage.Counts {
	c, _ := l.traffic.Report(time.Now())
	return c.Stages
}

func (l *Limiter) seeUnits(at time.Time, costs map[string]int64) {
	for unit, cost := range costs {
		if cost != 0 && l.CountsUnit(unit) {
			l.traffic.SeeUnit(at, unit)
		}
	}
}
