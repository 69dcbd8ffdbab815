package quota

import "slices"

// RegionState is a region's stage in its life.
type RegionState string

// The states of a region. A node treats a state that it does not know as active.
const (
	// RegionActive holds shares and homes.
	RegionActive RegionState = "active"
	// RegionDraining still answers checks, but holds no shares and no homes.
	RegionDraining RegionState = "draining"
	// RegionRemoved no longer counts.
	RegionRemoved RegionState = "removed"
)

// Retired reports whether a region in this state holds no shares and no homes.
func (s RegionState) Retired() bool { return s == RegionDraining || s == RegionRemoved }

// RegionList is the state of each region that the coordinators know, by name. It says which
// regions ought to be there, while gossip says which are reachable. Without entries, gossip decides alone.
type RegionList map[string]RegionState

// Expected returns the regions that are not removed, sorted.
func (l RegionList) Expected() []string {
	var names []string
	for name, state := range l {
		if state != RegionRemoved {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
