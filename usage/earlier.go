package usage

import (
	"context"
	"fmt"
	"time"

	"github.com/weirhq/weir/internal/model/flood"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

const (
	// maxEarlier leaves room for many changes below the largest exact number of Redis scripts.
	maxEarlier int64 = 1e14
	// asOfSkew is how far the caller's clock may be ahead.
	asOfSkew = time.Minute
)

// SetEarlierUsage sets the usage of report.EarlierWriter in a record, and tells all regions.
// It is for Weir's own use.
func (l *Ledger) SetEarlierUsage(ctx context.Context, r *report.EarlierUsage) (report.Entered, error) {
	if err := validateEarlier(r); err != nil {
		return report.Entered{}, err
	}
	account, terms, err := l.asChecked(ctx, r.Meter, r.Attributes)
	if err != nil {
		return report.Entered{}, err
	}
	if r.AsOf.Before(account.Start) {
		return l.repeatEnded(ctx, r, &account)
	}
	if !account.End.IsZero() && !r.AsOf.Before(account.End) {
		return report.Entered{}, fmt.Errorf("%w: as_of: is in a period that has not begun; try again in a minute", quota.ErrInvalid)
	}

	if !r.DryRun { // after a restore, only the regions may know the amount so far
		if err := l.refresh(ctx, account); err != nil {
			return report.Entered{}, err
		}
	}
	entries, err := l.store.Load(ctx, []string{account.Key})
	e := entries[account.Key].completed()
	entered := report.Entered{Account: account, Previous: e.earlierUsage()}
	if err != nil || r.DryRun {
		return entered, err
	}

	for e.earlierUsage() != r.Used { // more than once only beside a call with another amount
		entries, err = l.record(ctx, []quota.Usage{e.reportOfEarlier(r.Used, account, terms)})
		if err != nil {
			return entered, err
		}
		e = entries[account.Key]
	}

	entered.PendingRegions, err = l.publishEarlier(ctx, r, &e, entered.Previous)
	return entered, err
}

func validateEarlier(r *report.EarlierUsage) error {
	switch {
	case r.Used < 0 || r.Used > maxEarlier:
		return fmt.Errorf("%w: used: must be between 0 and %d", quota.ErrInvalid, maxEarlier)
	case time.Until(r.AsOf) > asOfSkew:
		return fmt.Errorf("%w: as_of: is in the future; give the time at which the usage was counted", quota.ErrInvalid)
	case !plainText(r.Message):
		return fmt.Errorf("%w: message: must be one line of at most %d bytes", quota.ErrInvalid, maxText)
	}
	return nil
}

// repeatEnded accepts a request for a period that has ended only if it changes nothing.
func (l *Ledger) repeatEnded(ctx context.Context, r *report.EarlierUsage, current *quota.Account) (report.Entered, error) {
	filter := Filter{Meter: r.Meter, Customer: current.Customer, ActiveAt: r.AsOf}
	found, err := l.store.Find(ctx, Query{Filter: filter, Order: NewestFirst, Limit: 1})
	if err != nil {
		return report.Entered{}, err
	}

	if len(found) == 0 || found[0].earlierUsage() != r.Used {
		return report.Entered{}, fmt.Errorf("%w: as_of: is before %s, when the customer's current period began; enter only usage since then",
			quota.ErrInvalid, current.Start.UTC().Format(time.RFC3339))
	}
	return report.Entered{Account: found[0].Account, Previous: r.Used}, nil
}

func (e Entry) earlierUsage() int64 {
	counts := e.Record.Writers[report.EarlierWriter]
	return counts.Spent - counts.Returned
}

// reportOfEarlier returns the report that brings the earlier usage to an amount.
// In a record without an admitted check, it stands for one with this account and these terms.
func (e Entry) reportOfEarlier(used int64, account quota.Account, terms quota.Terms) quota.Usage {
	counts := e.Record.Writers[report.EarlierWriter]
	counts.Spent += max(0, used-e.earlierUsage())
	counts.Returned += max(0, e.earlierUsage()-used)
	record := e.Record.Merge(quota.Record{Writers: map[string]quota.Counts{report.EarlierWriter: counts}})

	if record.Included != nil {
		return quota.Usage{Account: e.Account, Record: record}
	}
	record.Terms = terms
	record.Included = new(terms.Included())
	return quota.Usage{Account: account, Record: record}
}

// publishEarlier does what follows the write. A repeat does it too, in case the first call failed.
func (l *Ledger) publishEarlier(ctx context.Context, r *report.EarlierUsage, e *Entry, previous int64) (pending []string, err error) {
	counts, stored := e.Record.Writers[report.EarlierWriter]
	if !stored {
		return nil, nil
	}

	err = l.policies.Record(ctx, []policystore.AuditEntry{{
		ID:      fmt.Sprint("earlier ", e.Account.Key, " ", counts.Spent+counts.Returned),
		Actor:   r.Author,
		Kind:    policystore.AuditGrant,
		Action:  "enter-usage",
		Subject: e.Account.Policy,
		Key:     auditKey(e.Account.Customer),
		Before:  fmt.Appendf(nil, `{"earlierUsage":%d}`, previous),
		After:   fmt.Appendf(nil, `{"earlierUsage":%d,"meter":%q,"period":%q}`, r.Used, r.Meter, e.Account.Period),
		Message: r.Message,
	}})
	if err != nil {
		return nil, fmt.Errorf("the usage is stored but not yet in force; repeat the call: %w", err)
	}

	// A handover makes the regions sync. Until then, the usage counts against each one's allowance.
	_, pending = l.exchange(ctx, quota.Usage{Account: e.Account, Record: e.Record, Handover: true})
	if r.Used < previous {
		flood.Outwait(ctx)
	}
	return pending, nil
}
