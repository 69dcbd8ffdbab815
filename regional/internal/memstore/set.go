package memstore

import (
	"slices"
	"sort"
	"time"

	"github.com/weirhq/weir/quota"
)

// maxDropped bounds the ended members that one call removes, as in set.lua.
const maxDropped = 256

// set is a sliding log or a concurrency limit.
type set struct {
	// members are sorted by their ends. The first ones may have ended.
	members []member
	// ends has those members that have a name.
	ends map[string]time.Duration
	// window is the one that the ends assume. Under a longer one, every member counts that much longer.
	window time.Duration
	// bytes that the members take.
	bytes int
}

// member is one request. Only a member with a name can be renewed or removed.
type member struct {
	name string
	ends time.Duration
}

// size includes the spare room of the slice and the map.
func (m member) size() int {
	if m.name == "" {
		return 48
	}
	return 120 + len(m.name)
}

// live returns the members that have not ended. A changed window holds for old members too.
func (s *set) live(window, now time.Duration) []member {
	if window < s.window {
		s.shorten(window)
	}
	return s.members[s.endedBy(window, now):]
}

// shorten moves all ends alike, since a lock depends on the time between members.
func (s *set) shorten(window time.Duration) {
	for i := range s.members {
		m := &s.members[i]
		m.ends -= s.window - window
		if m.name != "" {
			s.ends[m.name] = m.ends
		}
	}
	s.window = window
}

// endedBy counts the members that no longer count at a time.
func (s *set) endedBy(window, t time.Duration) int { return s.upTo(t + s.window - window) }

// dropEnded removes members that had ended by a time. s may be nil.
func (s *set) dropEnded(window, t time.Duration) {
	if s == nil {
		return
	}
	for range min(s.endedBy(window, t), maxDropped) {
		s.removeAt(0)
	}
}

// lockLeft returns how much longer a log is locked; see quota.Entry.LockFor. s may be nil.
func (s *set) lockLeft(e quota.Entry, now time.Duration) time.Duration {
	limit := int(e.Capacity + Epsilon)
	if s == nil || e.LockFor == 0 || limit == 0 || len(s.members) < limit {
		return 0
	}
	last := s.members[len(s.members)-1].ends
	if last-s.members[len(s.members)-limit].ends >= e.Window {
		return 0
	}
	return max(0, last-s.window+e.LockFor-now)
}

// upTo counts the members that end no later than a time.
func (s *set) upTo(t time.Duration) int {
	return sort.Search(len(s.members), func(i int) bool { return s.members[i].ends > t })
}

// add inserts copies of a member. One with a name replaces its predecessor.
func (s *set) add(m member, copies int) {
	if m.name != "" {
		s.remove(m.name)
		if s.ends == nil {
			s.ends = map[string]time.Duration{}
		}
		s.ends[m.name] = m.ends
	}
	s.members = slices.Insert(s.members, s.upTo(m.ends), slices.Repeat([]member{m}, copies)...)
	s.bytes += copies * m.size()
}

func (s *set) remove(name string) {
	ends, found := s.ends[name]
	if !found {
		return
	}
	i := s.upTo(ends) - 1
	for s.members[i].name != name {
		i--
	}
	s.removeAt(i)
}

// removeAt closes the gap from the nearer end. A log loses only its oldest and newest members.
func (s *set) removeAt(i int) {
	delete(s.ends, s.members[i].name)
	s.bytes -= s.members[i].size()
	if i >= len(s.members)/2 {
		s.members = slices.Delete(s.members, i, i+1)
		return
	}
	copy(s.members[1:], s.members[:i])
	s.members[0] = member{}
	s.members = s.members[1:]
}
