package records

import (
	"slices"
	"time"

	"github.com/weirhq/weir/quota"
)

// job is pending work on one usage record. Its Record holds what the store may not know yet.
type job struct {
	quota.Usage
	urgent bool
	// newTerms says that the job covers a change of plan.
	newTerms bool
	// deniedBelow is the balance below which the check that set Denied would still be denied.
	deniedBelow int64
	// deniedLeft is the balance that it met.
	deniedLeft int64
	// deniedGiven is the sum of grants and resets that it met; nil if that is not known.
	deniedGiven *int64
	// returns are the units that a replay gives back.
	returns int64
	// missing lists the regions that a retried sync has yet to reach.
	missing []string
	// reported says that the change behind a retried sync is already on its way to the ledger.
	reported bool
	// version of the record that a report carries.
	version quota.Version
	// backedUp says that another region has that version.
	backedUp bool
	// created is the time of the oldest change that the job has yet to report; zero if it is reported.
	created, due time.Time
	// missedSince is the time of the oldest change that the missing regions lack.
	missedSince time.Time
}

func jobFor(account quota.Account, urgent bool) job {
	return job{Usage: quota.Usage{Account: account}, urgent: urgent}
}

// readAt returns when the record of a report was read.
func (j *job) readAt() time.Time {
	if n := len(j.Readings); n > 0 {
		return j.Readings[n-1].At
	}
	return time.Now()
}

// date takes a change whose time is not known for a new one.
func (j *job) date() {
	if j.created.IsZero() && !j.reported {
		j.created = time.Now()
	}
}

// absorb adds an earlier job for the same record.
func (j *job) absorb(earlier *job) {
	j.returns += earlier.returns
	j.reported = j.reported && earlier.reported
	j.newTerms = j.newTerms || earlier.newTerms
	// Background work carries the account of an old check, which must not replace that of a later one.
	if earlier.Account.At.After(j.Account.At) {
		j.Denied = j.Denied && j.Account.Limit == earlier.Account.Limit
		j.Account = earlier.Account
	}
	j.absorbDenial(earlier)
	if earlier.Record.Empty() { // a job of checks, which a flood merges without allocating
		j.absorbTerms(&earlier.Record)
	} else {
		j.Record = j.Record.Merge(earlier.Record)
	}
	if len(earlier.Readings) > 0 {
		j.Readings = lastOfEachDay(slices.Concat(earlier.Readings, j.Readings), j.Record.Terms)
	}
	j.created, j.missedSince = earliest(j.created, earlier.created), earliest(j.missedSince, earlier.missedSince)
}

// absorbDenial keeps the cheapest denial, unless the customer's allowance has changed since.
func (j *job) absorbDenial(earlier *job) {
	sameAllowance := earlier.Account.Limit == j.Account.Limit && earlier.Record.NetGranted() == j.Record.NetGranted()
	outdated := j.deniedGiven != nil && earlier.deniedBefore(*j.deniedGiven)
	if earlier.Denied && sameAllowance && !outdated && (!j.Denied || earlier.DeniedCost < j.DeniedCost) {
		j.Denied, j.DeniedCost, j.deniedBelow, j.deniedLeft = true, earlier.DeniedCost, earlier.deniedBelow, earlier.deniedLeft
		j.deniedGiven = earlier.deniedGiven
	}
}

// deniedBefore reports whether the denial preceded a grant or reset that is part of this sum.
func (j *job) deniedBefore(given int64) bool { return j.deniedGiven != nil && *j.deniedGiven < given }

func (j *job) absorbTerms(earlier *quota.Record) {
	if earlier.Terms.After(j.Record.Terms) {
		j.Record.Terms = earlier.Terms
	}
	if earlier.Included != nil && (j.Record.Included == nil || j.Record.Included.Less(*earlier.Included)) {
		j.Record.Included = earlier.Included
	}
}

// maxReadings bounds the days that a report keeps apart while the ledger is down. The oldest join the next.
const maxReadings = 32

func lastOfEachDay(readings []quota.Reading, terms quota.Terms) []quota.Reading {
	slices.SortStableFunc(readings, func(a, b quota.Reading) int { return b.At.Compare(a.At) })
	zone := terms.Location()
	day := func(r quota.Reading) string { return r.At.In(zone).Format(time.DateOnly) }
	readings = slices.CompactFunc(readings, func(a, b quota.Reading) bool { return day(a) == day(b) })
	readings = readings[:min(len(readings), maxReadings)]
	slices.Reverse(readings)
	return readings
}

// usageOf returns a record as the ledger receives it, with its totals dated.
func usageOf(account quota.Account, record quota.Record) quota.Usage {
	// Older coordinators take the plan from the account with the latest time.
	account.At = time.Time{}
	u := quota.Usage{Account: account.Under(record.Terms), Record: record}
	if total := record.Total(); total.Spent > 0 {
		u.Readings = []quota.Reading{{At: time.Now(), Spent: total.Spent, Returned: total.Returned - record.Voided}}
	}
	return u
}
