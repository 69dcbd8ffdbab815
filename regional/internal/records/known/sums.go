package known

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/model/outage"
)

const (
	// ToldFor is how long another node's sum counts without being told again.
	ToldFor = 30 * time.Second
	// EmptyFor is how long a sum of nothing is kept. That outlasts the messages that it may have overtaken.
	EmptyFor = 5 * time.Second
)

// Sums has the latest outage.Sum of each record and node, including this one.
type Sums struct {
	region string
	node   string
	// size bounds count. Only this node's own corrections can exceed it.
	size  int64
	count atomic.Int64

	mu     sync.Mutex
	byKey  map[string][]datedSum
	serial int64
}

type datedSum struct {
	outage.Sum
	changed time.Time
	// pausedSince is when this node began to set PausesLeases without a break.
	pausedSince time.Time
}

func newSums(region, node string, size int) *Sums {
	return &Sums{region: region, node: node, size: int64(size), byKey: map[string][]datedSum{}}
}

// Empty reports whether no node is known to hold anything. It takes no lock.
func (s *Sums) Empty() bool { return s.count.Load() == 0 }

// Crowded reports whether the table is nearly full.
func (s *Sums) Crowded() bool { return s.count.Load() > s.size*3/4 }

// Of returns the sums of a record.
func (s *Sums) Of(key string) (sums []outage.Sum) {
	if s.Empty() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, one := range s.byKey[key] {
		sums = append(sums, one.Sum)
	}
	return sums
}

// Total adds up the corrections of a record that all nodes hold.
func (s *Sums) Total(key string) (total outage.Total) {
	for _, one := range s.Of(key) {
		total = total.Plus(one.Total)
	}
	return total
}

// Counted returns the held units that count as usage for a check. A policy that fails
// closed spends no held returns, since one may be the repeat of a return that Redis has.
func (s *Sums) Counted(key string, failsClosed bool) int64 {
	units := s.Total(key).Units
	if failsClosed {
		return max(0, units)
	}
	return units
}

// Hear takes the sum of another node, unless a later one has overtaken it.
func (s *Sums) Hear(sum outage.Sum) {
	if sum.Node == s.node {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	last := s.findLocked(sum.Key, sum.Node)
	if last == nil && s.hasRoomFor(sum.Total) {
		last = s.insertLocked(sum)
	}
	if last != nil && sum.Serial >= last.Serial {
		*last = datedSum{Sum: sum, changed: time.Now()}
	}
}

// hasRoomFor leaves half of the table to corrections.
func (s *Sums) hasRoomFor(total outage.Total) bool {
	if total.IsZero() {
		return s.count.Load() < s.size/2
	}
	return s.count.Load() < s.size
}

// Add changes this node's sum of a record, and returns it.
func (s *Sums) Add(key string, change outage.Total) outage.Sum {
	s.mu.Lock()
	defer s.mu.Unlock()

	own := s.renewLocked(key)
	own.Total = own.Plus(change)
	return own.Sum
}

// Preview returns what Add would, and changes nothing. The next Add replaces the result.
func (s *Sums) Preview(key string, change outage.Total) outage.Sum {
	s.mu.Lock()
	defer s.mu.Unlock()

	sum := s.renewLocked(key).Sum
	sum.Total = sum.Plus(change)
	sum.Serial = s.nextSerialLocked()
	return sum
}

// setCharges is Add for the node's charges. It returns nothing if there is no room for them.
func (s *Sums) setCharges(key string, charges *outage.Charges) []outage.Sum {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.findLocked(key, s.node) == nil && !s.hasRoomFor(outage.Total{}) {
		return nil
	}
	own := s.renewLocked(key)
	own.Charges = charges
	return []outage.Sum{own.Sum}
}

// Own returns all sums of this node.
func (s *Sums) Own() (sums []outage.Sum) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for key := range s.byKey {
		if own := s.findLocked(key, s.node); own != nil {
			sums = append(sums, own.Sum)
		}
	}
	return sums
}

// Forget drops old sums. Those of this node stay while they have corrections,
// or charges if keepCharges is set, and then for ownFor.
func (s *Sums) Forget(ownFor time.Duration, keepCharges bool) {
	now := time.Now()
	isOld := func(one datedSum) bool {
		switch age := now.Sub(one.changed); {
		case one.Node == s.node:
			return one.IsZero() && (one.Charges == nil || !keepCharges) && age >= ownFor
		case one.IsZero() && one.Charges == nil:
			return age >= EmptyFor
		default:
			return age >= ToldFor
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for key, all := range s.byKey {
		kept := slices.DeleteFunc(all, isOld)
		s.count.Add(int64(len(kept) - len(all)))
		if len(kept) == 0 {
			delete(s.byKey, key)
		} else if len(kept) < len(all) {
			s.byKey[key] = kept
		}
	}
}

func (s *Sums) findLocked(key, node string) *datedSum {
	all := s.byKey[key]
	for i := range all {
		if all[i].Node == node {
			return &all[i]
		}
	}
	return nil
}

func (s *Sums) insertLocked(sum outage.Sum) *datedSum {
	s.byKey[sum.Key] = append(s.byKey[sum.Key], datedSum{Sum: sum})
	s.count.Add(1)
	return s.findLocked(sum.Key, sum.Node)
}

// renewLocked returns this node's sum with a new serial number.
func (s *Sums) renewLocked(key string) *datedSum {
	own := s.findLocked(key, s.node)
	if own == nil {
		own = s.insertLocked(outage.Sum{Key: key, Node: s.node, Region: s.region})
	}
	own.Serial = s.nextSerialLocked()
	own.changed = time.Now()
	return own
}

// nextSerialLocked follows the clock, so that the sums of a new process replace those of the last.
func (s *Sums) nextSerialLocked() int64 {
	s.serial = max(s.serial+1, time.Now().UnixNano())
	return s.serial
}
