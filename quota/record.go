package quota

import (
	"maps"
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
	// Waived is the usage at the last reset. It is still billed, but no longer counts against the limit.
	Waived int64
	// Agreed is a total of spent units that every region is known to have seen.
	Agreed int64
}

// Counts are the units that one writer charged and gave back.
type Counts struct {
	Spent    int64 `json:"spent"`
	Returned int64 `json:"returned"`
}

// WriterRegion returns the region of a writer, whose name is region@creation time.
func WriterRegion(writer string) string {
	if at := strings.LastIndexByte(writer, '@'); at >= 0 {
		return writer[:at]
	}
	return writer
}

// Merge returns a new record with the maximum of each number.
func (r Record) Merge(other Record) Record {
	writers := make(map[string]Counts, max(len(r.Writers), len(other.Writers)))
	maps.Copy(writers, r.Writers)
	for name, c := range other.Writers {
		known := writers[name]
		writers[name] = Counts{Spent: max(known.Spent, c.Spent), Returned: max(known.Returned, c.Returned)}
	}
	return Record{Writers: writers, Granted: max(r.Granted, other.Granted), Waived: max(r.Waived, other.Waived), Agreed: max(r.Agreed, other.Agreed)}
}

// Total sums the counts of all writers.
func (r Record) Total() (total Counts) {
	for _, c := range r.Writers {
		total.Spent += c.Spent
		total.Returned += c.Returned
	}
	return total
}

// Used returns the billable units: spent and not returned.
func (r Record) Used() int64 {
	total := r.Total()
	return max(0, total.Spent-total.Returned)
}

// Remaining returns what is left of a limit, including top-ups. It is negative after an overspend.
func (r Record) Remaining(limit int64) int64 { return limit + r.Granted + r.Waived - r.Used() }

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
}
