package corrections

import (
	"fmt"
	"slices"

	"github.com/weirhq/weir/internal/model/ending"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// route sets the region that applies a correction. Every repeat must reach the same one:
// the region that the correction names, or else the one that a hash of the key selects.
//
// Another region stands in for one that gossip has lost, except for a ticket. A queue delivers a job again
// just when nodes restart or regions are cut off, and neither side would then find the other's marker.
// So a ticket is refused while its region is missing, for as long as that region counts.
func (cr *Corrector) route(c *report.Correction) error {
	live := cr.self.Regions()
	eligible := live
	if hasTicket(&c.Correction) {
		eligible = cr.regions.All()
	}

	if !slices.Contains(eligible, c.AppliedIn) {
		c.AppliedIn = cr.selectRegion(&c.Correction, eligible)
		forgetOrigin(&c.Correction)
		if c.Rest != nil {
			forgetOrigin(c.Rest)
		}
	}

	if !slices.Contains(live, c.AppliedIn) {
		return cluster.NotApplied(fmt.Errorf("only region %s can bill this ticket, and it is not reachable", c.AppliedIn))
	}
	return nil
}

func (cr *Corrector) selectRegion(c *quota.Correction, eligible []string) string {
	if c.Units > 0 && len(c.Markers) == 0 && c.Overflow == quota.OverflowNone { // a plain addition without an id can be made anywhere
		return cr.self.Region
	}
	return cluster.Pick(cr.self.ActiveAmong(eligible), quota.Slot(c.Account.Key))
}

func forgetOrigin(c *quota.Correction) {
	if c.Origin == quota.OriginHere {
		c.Origin = quota.OriginUnknown
	}
}

func hasTicket(c *quota.Correction) bool { return len(c.Markers) > 0 && ending.IsTicket(c.Markers[0]) }
