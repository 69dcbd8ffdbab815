package usage

import (
	"maps"
	"time"

	"github.com/weirhq/weir/quota"
)

// reportMargin is the time allowed for the last reports of an expired period to arrive.
const reportMargin = time.Minute

// Entry is the durable copy of one customer's usage of one meter in one period.
type Entry struct {
	// Account holds the terms of the latest check.
	Account quota.Account
	// Record never holds Agreed, which only regions can establish.
	Record quota.Record
	Unit   string
	// Denied reports that a check was denied since the limit, the grants or the waived usage last changed.
	Denied bool
	// Version counts the writes of the entry.
	Version int64
}

// merge returns the entry with a report added. Reports may repeat and arrive in any order.
func (e Entry) merge(u quota.Usage) Entry {
	before := termsOf(e.Account, e.Record)
	u.Account.At = u.Account.At.Truncate(time.Microsecond) // as PostgreSQL stores it
	if !u.Account.At.Before(e.Account.At) {
		e.Account = u.Account
	}
	e.Record = e.Record.Merge(u.Record)
	e.Record.Agreed = 0
	after := termsOf(e.Account, e.Record)
	e.Denied = e.Denied && before == after || u.Denied && termsOf(u.Account, u.Record) == after
	return e
}

// terms are the numbers that decide how much a customer may use.
type terms struct {
	limit, granted, waived int64
	unlimited              bool
}

func termsOf(a quota.Account, r quota.Record) terms {
	return terms{limit: a.Limit, granted: r.Granted, waived: r.Waived, unlimited: a.Unlimited}
}

// differs reports whether a merge changed a stored entry.
func (e Entry) differs(stored Entry) bool {
	return !maps.Equal(e.Record.Writers, stored.Record.Writers) ||
		termsOf(e.Account, e.Record) != termsOf(stored.Account, stored.Record) ||
		!e.Account.At.Equal(stored.Account.At) || e.Account.Policy != stored.Account.Policy ||
		e.Denied != stored.Denied || e.Unit != stored.Unit
}

// Percent returns how much of the limit and the grants is used. It is 0 for an
// unlimited customer, and 100 for a customer who may use nothing.
func (e Entry) Percent() float64 {
	allowance := e.Account.Limit + e.Record.Granted
	switch {
	case e.Account.Unlimited:
		return 0
	case allowance == 0:
		return 100
	}
	return 100 * float64(max(0, e.Record.Used()-e.Record.Waived)) / float64(allowance)
}

// Summary is an entry as exports and events show it.
type Summary struct {
	Meter    string    `json:"meter"`
	Customer []string  `json:"customer"`
	Period   string    `json:"period"`
	Start    time.Time `json:"start,omitzero"`
	End      time.Time `json:"end,omitzero"`
	Policy   string    `json:"policy"`
	Unit     string    `json:"unit,omitempty"`
	Used     int64     `json:"used"`
	// Limit and Remaining are nil for an unlimited customer.
	Limit     *int64 `json:"limit"`
	Granted   int64  `json:"granted"`
	Waived    int64  `json:"waived"`
	Remaining *int64 `json:"remaining"`
	Overage   int64  `json:"overage"`
	// Regions splits Used by the region that recorded each charge or refund, so a part can be negative.
	Regions map[string]int64 `json:"regions"`
	// Final reports that the period no longer accepts corrections.
	Final bool `json:"final"`
}

// Summary returns the figures of an entry that was read at the given time.
func (e Entry) Summary(now time.Time) Summary {
	a := e.Account
	expiry, expires := a.Expires()
	s := Summary{
		Meter: a.Meter, Customer: append([]string{}, a.Customer...), Period: a.Period, Start: a.Start.UTC(), End: a.End.UTC(),
		Policy: a.Policy, Unit: e.Unit, Used: e.Record.Used(), Granted: e.Record.Granted, Waived: e.Record.Waived,
		Regions: map[string]int64{}, Final: expires && now.After(expiry.Add(reportMargin)),
	}
	if !a.Unlimited {
		left := e.Record.Remaining(a.Limit)
		s.Limit, s.Remaining, s.Overage = new(a.Limit), new(max(0, left)), max(0, -left)
	}
	for writer, c := range e.Record.Writers {
		if c.Spent != c.Returned {
			s.Regions[quota.WriterRegion(writer)] += c.Spent - c.Returned
		}
	}
	return s
}
