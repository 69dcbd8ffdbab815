// Package breakdown splits a quota's usage by attributes, such as the route and the API key.
//
// A breakdown explains a bill, and never decides one. The nodes sum it in memory beside the usage records, so it
// can lack what a crash loses, and count a report twice whose answer is lost. Rows shows the difference as a remainder.
package breakdown

import (
	"cmp"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/subject"
)

const (
	// Days is how long a sheet is kept.
	Days = 90
	// Shown is the number of combinations that are listed for a day or a period.
	Shown = 100
	// Tracked bounds the combinations of a sheet. It exceeds Shown, so that a new one can grow into the list.
	Tracked = 2 * Shown
)

// FirstDay returns the oldest day that is kept.
func FirstDay(now time.Time) time.Time { return now.UTC().Truncate(24*time.Hour).AddDate(0, 0, -Days) }

// Sheet holds the sums of one account on one day.
//
// It follows the Space-Saving algorithm: a new combination inherits the weight of the heaviest one that was
// removed. One that is used steadily therefore displaces those that were used once, however late it begins.
type Sheet struct {
	// Account is a quota.Account.Key.
	Account string
	// Day is a date in the period's time zone, as its midnight in UTC.
	Day  time.Time
	Sums []Sum
	// Other holds the units of the combinations that were removed.
	Other int64
	// Floor is the highest weight among those.
	Floor int64
}

// Sum is the usage of one combination of values.
type Sum struct {
	Values subject.Subject
	// Units are charged minus refunded ones.
	Units int64
	// Inherited is the sheet's Floor at the time when the combination was added.
	Inherited int64
	// Hash lets a node find the sum without building Values. It is neither sent nor stored.
	Hash uint64
}

func (s Sum) weight() int64 { return max(s.Units, -s.Units) + s.Inherited }

func (s *Sheet) date() string { return s.Day.Format(time.DateOnly) }

func (s *Sheet) total() int64 {
	total := s.Other
	for _, sum := range s.Sums {
		total += sum.Units
	}
	return total
}

// Add adds the sums of a report for the same account and day.
func (s *Sheet) Add(reported *Sheet) {
	positions := make(map[subject.Subject]int, len(s.Sums))
	for i, sum := range s.Sums {
		positions[sum.Values] = i
	}

	for _, sum := range reported.Sums {
		i, known := positions[sum.Values]
		if !known {
			i = len(s.Sums)
			positions[sum.Values] = i
			s.Sums = append(s.Sums, Sum{Values: sum.Values, Inherited: s.Floor})
		}
		s.Sums[i].Units += sum.Units
	}

	s.Other += reported.Other
	s.Trim(Tracked)
}

// Trim keeps the n heaviest combinations, and moves the units of the rest to Other.
func (s *Sheet) Trim(n int) {
	if len(s.Sums) <= n {
		return
	}

	slices.SortStableFunc(s.Sums, func(a, b Sum) int { return cmp.Compare(b.weight(), a.weight()) })
	for _, sum := range s.Sums[n:] {
		s.Other += sum.Units
		s.Floor = max(s.Floor, sum.weight())
	}
	s.Sums = slices.Delete(s.Sums, n, len(s.Sums))
}
