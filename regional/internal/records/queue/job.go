package queue

import (
	"slices"
	"time"

	"github.com/weirhq/weir/quota"
)

// Job is pending work on one usage record. Its Record holds what the store may not know yet.
type Job struct {
	quota.Usage
	Urgent bool
	// NewTerms says that the job covers a change of plan.
	NewTerms bool
	// BackedUp says that another region has the Version.
	BackedUp bool
	// Reported says that the change behind a retried sync is already on its way to the ledger.
	Reported bool
	// OnlyCounts says that the job stands for nothing but the counts of its Version, which another node may report first.
	OnlyCounts bool
	// Last says that the node stops, and leaves later routine usage to the others.
	Last bool

	// DeniedBelow is the balance below which the check that set Denied would still be denied.
	DeniedBelow int64
	// Left is the balance that the check met.
	Left int64
	// DeniedGiven is the sum of grants and resets that it met; nil if that is not known.
	DeniedGiven *int64

	// Missing lists the regions that a retried sync has yet to reach.
	Missing []string
	// Version of the record that a report carries, or that a change or a retried sync has left.
	Version quota.Version
	// ClaimEnds is the time until which other nodes may leave their changes to this job, or nil.
	ClaimEnds *time.Time

	// Created is the time of the oldest change that the job has yet to report; zero if it is reported.
	Created time.Time
	// MissedSince is the time of the oldest change that the missing regions lack.
	MissedSince time.Time

	due time.Time
}

// JobFor returns a job for a change at some time. Zero means the time at which it is queued.
func JobFor(account quota.Account, created time.Time) Job {
	return Job{Usage: quota.Usage{Account: account}, Created: created}
}

// ReadAt returns when the record of a report was read.
func (j *Job) ReadAt() time.Time {
	if n := len(j.Readings); n > 0 {
		return j.Readings[n-1].At
	}
	return time.Now()
}

// ClaimRunsAt reports whether other nodes may rely on the job at a time.
func (j *Job) ClaimRunsAt(t time.Time) bool { return j.ClaimEnds != nil && t.Before(*j.ClaimEnds) }

// IsOvertaken reports whether a stored copy shows that another report has brought the job's Version to the ledger.
// A reading from before midnight is still needed, to date the usage.
func (j *Job) IsOvertaken(stored *quota.Copy) bool {
	if j.Version.Changes == 0 || j.Version.Writer != stored.Version.Writer || stored.Marks.Reported < j.Version.Changes {
		return false
	}
	if len(j.Readings) == 0 {
		return true
	}
	zone := j.Record.Terms.Location()
	return dayOf(j.Readings[0].At, zone) == dayOf(time.Now(), zone)
}

// IsBehind reports whether the job's writer has changed a stored copy after the job's Version.
func (j *Job) IsBehind(stored *quota.Copy) bool {
	return stored.Version.Writer == j.Version.Writer && stored.Version.Changes > j.Version.Changes
}

// Renewed returns a report with the counts that the store has gained since it was queued.
func (j *Job) Renewed(stored *quota.Copy) Job {
	if !j.IsBehind(stored) {
		return *j
	}
	renewed := Job{Usage: UsageOf(j.Account, stored.Record), Version: stored.Version}
	renewed.absorb(j)
	return renewed
}

// date takes a change whose time is not known for a new one.
func (j *Job) date() {
	if j.Created.IsZero() && !j.Reported {
		j.Created = time.Now()
	}
}

// absorb adds an earlier job for the same record.
func (j *Job) absorb(earlier *Job) {
	j.Reported = j.Reported && earlier.Reported
	j.NewTerms = j.NewTerms || earlier.NewTerms
	j.Last = j.Last || earlier.Last
	j.OnlyCounts = j.OnlyCounts && earlier.OnlyCounts && j.Version.Writer == earlier.Version.Writer
	if j.Version.Writer == "" || (j.Version.Writer == earlier.Version.Writer && j.Version.Changes < earlier.Version.Changes) {
		j.Version = earlier.Version
	}
	if j.ClaimEnds == nil || earlier.ClaimRunsAt(*j.ClaimEnds) {
		j.ClaimEnds = earlier.ClaimEnds
	}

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

	j.Created = Earliest(j.Created, earlier.Created)
	j.MissedSince = Earliest(j.MissedSince, earlier.MissedSince)
}

// absorbDenial keeps the cheapest denial, unless the customer's allowance has changed since.
func (j *Job) absorbDenial(earlier *Job) {
	sameAllowance := earlier.Account.Limit == j.Account.Limit && earlier.Record.NetGranted() == j.Record.NetGranted()
	outdated := j.DeniedGiven != nil && earlier.DeniedBefore(*j.DeniedGiven)
	if earlier.Denied && sameAllowance && !outdated && (!j.Denied || earlier.DeniedCost < j.DeniedCost) {
		j.Denied = true
		j.DeniedCost = earlier.DeniedCost
		j.DeniedBelow = earlier.DeniedBelow
		j.Left = earlier.Left
		j.DeniedGiven = earlier.DeniedGiven
	}
}

// DeniedBefore reports whether the denial preceded a grant or reset that is part of this sum.
func (j *Job) DeniedBefore(given int64) bool { return j.DeniedGiven != nil && *j.DeniedGiven < given }

func (j *Job) absorbTerms(earlier *quota.Record) {
	if earlier.Terms.After(j.Record.Terms) {
		j.Record.Terms = earlier.Terms
	}
	if earlier.Included != nil && (j.Record.Included == nil || j.Record.Included.Less(*earlier.Included)) {
		j.Record.Included = earlier.Included
	}
}

// maxReadings bounds the days that a report keeps apart while the ledger is down. The oldest join the next.
const maxReadings = 32

func dayOf(t time.Time, zone *time.Location) string { return t.In(zone).Format(time.DateOnly) }

func lastOfEachDay(readings []quota.Reading, terms quota.Terms) []quota.Reading {
	slices.SortStableFunc(readings, func(a, b quota.Reading) int { return b.At.Compare(a.At) })
	zone := terms.Location()
	readings = slices.CompactFunc(readings, func(a, b quota.Reading) bool { return dayOf(a.At, zone) == dayOf(b.At, zone) })
	readings = readings[:min(len(readings), maxReadings)]
	slices.Reverse(readings)
	return readings
}

// UsageOf returns a record as the ledger receives it, with its totals dated.
func UsageOf(account quota.Account, record quota.Record) quota.Usage {
	// The ledger would take an account with a time for that of a check, and adopt its plan.
	account.At = time.Time{}
	u := quota.Usage{Account: account.Under(record.Terms), Record: record}
	if total := record.Total(); total.Spent > 0 {
		u.Readings = []quota.Reading{{At: time.Now(), Spent: total.Spent, Returned: total.Returned - record.Voided}}
	}
	return u
}
