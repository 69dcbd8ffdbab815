package wire

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/quota"
)

// ToRecord converts a usage record to its message.
func ToRecord(r quota.Record) *weirv1.QuotaRecord {
	m := &weirv1.QuotaRecord{Writers: make(map[string]*weirv1.QuotaCounts, len(r.Writers)), Granted: r.Granted, Waived: r.Waived, Agreed: r.Agreed}
	for name, c := range r.Writers {
		m.Writers[name] = &weirv1.QuotaCounts{Spent: c.Spent, Returned: c.Returned}
	}
	return m
}

// FromRecord is the inverse of ToRecord.
func FromRecord(m *weirv1.QuotaRecord) quota.Record {
	r := quota.Record{Writers: make(map[string]quota.Counts, len(m.GetWriters())), Granted: m.GetGranted(), Waived: m.GetWaived(), Agreed: m.GetAgreed()}
	for name, c := range m.GetWriters() {
		r.Writers[name] = quota.Counts{Spent: c.GetSpent(), Returned: c.GetReturned()}
	}
	return r
}

// ToUsage converts an account and its record to their message.
func ToUsage(u quota.Usage) *weirv1.QuotaUsage {
	a := &u.Account
	m := &weirv1.QuotaUsage{
		Key: a.Key, Meter: a.Meter, Customer: a.Customer, Period: a.Period,
		Policy: a.Policy, Limit: a.Limit, Unlimited: a.Unlimited, Record: ToRecord(u.Record), Denied: u.Denied,
	}
	if !a.At.IsZero() {
		m.At = timestamppb.New(a.At)
	}
	if !a.End.IsZero() {
		m.Start, m.End = timestamppb.New(a.Start), timestamppb.New(a.End)
	}
	return m
}

// FromUsage is the inverse of ToUsage.
func FromUsage(m *weirv1.QuotaUsage) quota.Usage {
	a := quota.Account{
		Key: m.GetKey(), Meter: m.GetMeter(), Customer: m.GetCustomer(), Period: m.GetPeriod(),
		Policy: m.GetPolicy(), Limit: m.GetLimit(), Unlimited: m.GetUnlimited(),
	}
	if m.GetAt() != nil {
		a.At = m.GetAt().AsTime()
	}
	if m.GetEnd() != nil {
		a.Start, a.End = m.GetStart().AsTime(), m.GetEnd().AsTime()
	}
	return quota.Usage{Account: a, Record: FromRecord(m.GetRecord()), Denied: m.GetDenied()}
}
