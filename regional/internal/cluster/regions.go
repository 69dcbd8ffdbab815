package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/quota"
)

// SetList puts the coordinators' list of regions into force.
func (s *Self) SetList(list quota.RegionList) {
	list = maps.Clone(list)
	s.list.Store(&list)
}

// List returns the coordinators' list of regions, which the caller must not change. It is empty without a coordinator.
func (s *Self) List() quota.RegionList {
	if list := s.list.Load(); list != nil {
		return *list
	}
	return nil
}

// ListVersion is comparable, and changes with each SetList. Read it before the list.
func (s *Self) ListVersion() *quota.RegionList { return s.list.Load() }

// Retired reports whether a region is draining or removed.
func (s *Self) Retired(region string) bool { return s.List()[region].Retired() }

// Active returns the live regions that hold shares and homes, which the caller must not change.
func (s *Self) Active() []string { return s.ActiveAmong(s.Regions()) }

// ActiveAmong leaves out the retired regions. When all are retired it returns them, because somebody has to decide.
func (s *Self) ActiveAmong(regions []string) []string {
	if !slices.ContainsFunc(regions, s.Retired) {
		return regions
	}
	if active := slices.DeleteFunc(slices.Clone(regions), s.Retired); len(active) > 0 {
		return active
	}
	return regions
}

// OtherExpected returns the other regions that hold shares or may do so again, whether they are live or not.
func (s *Self) OtherExpected() []string {
	regions := slices.Concat(s.Active(), s.List().Expected(), s.Unreachable())
	slices.Sort(regions)
	return Without(slices.Compact(regions), s.Region)
}

// Leaving reports whether this region is retired and relies on others.
func (s *Self) Leaving() bool { return s.Retired(s.Region) && !slices.Contains(s.Active(), s.Region) }

// BorrowWait is how long a check in this region may wait for another. A leaving region has
// nothing of its own, so it waits even where the policy says not to.
func (s *Self) BorrowWait(p *quota.Policy) time.Duration {
	if wait := BorrowWait(p); wait > 0 || !p.Shared() || !s.Leaving() {
		return wait
	}
	return quota.DefaultBorrowWait
}
