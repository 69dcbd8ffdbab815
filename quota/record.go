package quota

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Record is one customer's usage of one meter in one period. Every region and
// PostgreSQL hold a copy. All numbers only grow, so copies merge by maximum.
type Record struct {
	// Writers holds the counts by writer name. A writer is one lifetime of the record
	// in one region: a Redis that lost its data starts a new writer and overwrites nothing.
	Writers map[string]Counts
	// Granted is the sum of all top-ups. Only a coordinator raises it.
	Granted int64
	// Waived rises at a reset. Waived usage is still billed, but no longer counts against
	// the limit. NetWaived is the part that has not been returned since.
	Waived int64
	// Agreed is a total of spent units that every region is known to have seen.
	Agreed int64

	// Withdrawn is the sum of the top-ups that were taken back. Only a coordinator raises it.
	Withdrawn int64
	// Grants holds the newest top-ups by a digest of their ids, for a database that has lost them.
	Grants map[string]Grant
	// Voided is what concurrent returns gave back beyond the usage.
	Voided int64
	// Lapsed is what was waived beyond the usage that later returns left.
	Lapsed int64
	// ResetAt is the time of the last reset; zero without one.
	ResetAt time.Time
	// Terms of the latest check.
	Terms Terms
	// Included is the highest included amount among the admitted checks; nil when none is known.
	Included *Amount
	// Compared reports that the record is not one that was lost and started again, as far as other copies could tell.
	Compared bool
}

// Counts are the units that one writer charged and gave back.
type Counts struct {
	Spent    int64 `json:"spent"`
	Returned int64 `json:"returned"`
	// Unwaived is the part of Returned that a reset had waived.
	Unwaived int64 `json:"unwaived,omitempty"`
	// Overflowed units were charged to the overflow quota instead, and Recovered ones were returned to it.
	Overflowed int64 `json:"overflowed,omitempty"`
	Recovered  int64 `json:"recovered,omitempty"`
}

// Grant is one top-up in a Record.
type Grant struct {
	Amount int64 `json:"amount"`
	// At is the time of the grant, in whole seconds.
	At        time.Time `json:"at"`
	Withdrawn bool      `json:"withdrawn,omitempty"`
}

// MaxRecordGrants is the number of top-ups that a Record lists. Older ones remain in its sums.
const MaxRecordGrants = 32

// WriterRegion returns the region of a writer, whose name is region@creation time.
func WriterRegion(writer string) string {
	if at := strings.LastIndexByte(writer, '@'); at >= 0 {
		return writer[:at]
	}
	return writer
}

// Merge returns a new record with the maximum of each number, and the later terms.
func (r Record) Merge(other Record) Record {
	writers := make(map[string]Counts, max(len(r.Writers), len(other.Writers)))
	maps.Copy(writers, r.Writers)
	for name, c := range other.Writers {
		known := writers[name]
		writers[name] = Counts{
			Spent: max(known.Spent, c.Spent), Returned: max(known.Returned, c.Returned), Unwaived: max(known.Unwaived, c.Unwaived),
			Overflowed: max(known.Overflowed, c.Overflowed), Recovered: max(known.Recovered, c.Recovered),
		}
	}
	merged := Record{
		Writers: writers, Granted: max(r.Granted, other.Granted), Waived: max(r.Waived, other.Waived), Agreed: max(r.Agreed, other.Agreed),
		Withdrawn: max(r.Withdrawn, other.Withdrawn), Grants: mergeGrants(r.Grants, other.Grants),
		Voided: max(r.Voided, other.Voided), Lapsed: max(r.Lapsed, other.Lapsed), ResetAt: r.ResetAt,
		Terms: r.Terms, Included: r.Included, Compared: r.Compared || other.Compared,
	}
	if other.ResetAt.After(r.ResetAt) {
		merged.ResetAt = other.ResetAt
	}
	if other.Terms.After(r.Terms) {
		merged.Terms = other.Terms
	}
	if other.Included != nil && (r.Included == nil || r.Included.Less(*other.Included)) {
		merged.Included = other.Included
	}
	return merged
}

func mergeGrants(a, b map[string]Grant) map[string]Grant {
	if len(a)+len(b) == 0 {
		return nil
	}
	merged := make(map[string]Grant, max(len(a), len(b)))
	maps.Copy(merged, a)
	for id, g := range b {
		if known, ok := merged[id]; ok {
			g.Amount, g.Withdrawn = max(known.Amount, g.Amount), known.Withdrawn || g.Withdrawn
			if known.At.After(g.At) {
				g.At = known.At
			}
		}
		merged[id] = g
	}
	if len(merged) > MaxRecordGrants {
		oldestFirst := slices.SortedFunc(maps.Keys(merged), func(x, y string) int {
			return cmp.Or(merged[x].At.Compare(merged[y].At), strings.Compare(x, y))
		})
		for _, id := range oldestFirst[:len(merged)-MaxRecordGrants] {
			delete(merged, id)
		}
	}
	return merged
}

// Total sums the counts of all writers.
func (r Record) Total() (total Counts) {
	for _, c := range r.Writers {
		total.Spent += c.Spent
		total.Returned += c.Returned
		total.Unwaived += c.Unwaived
		total.Overflowed += c.Overflowed
		total.Recovered += c.Recovered
	}
	return total
}

// Used returns the billable units: spent and not returned.
func (r Record) Used() int64 {
	total := r.Total()
	return max(0, total.Spent-total.Returned+r.Voided)
}

// NetGranted returns the sum of the top-ups that were not withdrawn.
func (r Record) NetGranted() int64 { return max(0, r.Granted-r.Withdrawn) }

// NetWaived returns the part of Used that does not count against the limit.
func (r Record) NetWaived() int64 {
	return min(r.Used(), max(0, r.Waived-r.Total().Unwaived-r.Lapsed))
}

// Remaining returns what is left of a limit, including top-ups. It is negative after an overspend.
func (r Record) Remaining(limit int64) int64 {
	return limit + r.NetGranted() + r.NetWaived() - r.Used()
}

// Account identifies a Record and holds the terms under which it was last charged.
type Account struct {
	// Key of the record in Redis, unique for each meter, customer and period.
	Key   string
	Meter string
	// Customer holds the policy's key values as usage reports show them.
	Customer []string
	// Period is the label of the period, for example month:2026-12.
	Period string
	// Start and End of the period. Both are zero for lifetime credits.
	Start, End time.Time

	// Policy that charged the record, and the limit that applied, including an override.
	Policy    string
	Limit     int64
	Unlimited bool
	// At is the time of the check that had these terms; zero when it is not known.
	At time.Time
}

// maxGrace is the longest time that a period accepts corrections after its end.
const maxGrace = 24 * time.Hour

// Expires returns when the record leaves Redis and its usage becomes final: one day
// after the period's end, or one period if that is shorter. Lifetime credits never expire.
func (a *Account) Expires() (at time.Time, expires bool) {
	return a.End.Add(min(maxGrace, a.End.Sub(a.Start))), !a.End.IsZero()
}

// Usage is a record as it travels between regions and to a coordinator.
type Usage struct {
	Account Account
	Record  Record
	// Denied reports that the quota denied a check under Account.Limit and Record.Granted.
	Denied bool
	// DeniedCost is the lowest cost that it denied. If it exceeded all usage, it is raised above a tentative charge too. It is 0 in the usage files of older releases.
	DeniedCost int64
	// Handover asks the receiving region to report the record, because the sender holds it only in memory.
	Handover bool
	// Readings date the usage of a report, which can arrive late: the last one of each day, oldest first.
	Readings []Reading
}

// Reading says that a record had reached these totals at a time.
type Reading struct {
	At time.Time
	// Spent and Returned are sums over all writers. Returned leaves out Record.Voided.
	Spent, Returned int64
}
