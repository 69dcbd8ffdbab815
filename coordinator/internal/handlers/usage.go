package handlers

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirhq/weir/coordinator/internal/customers"
	"github.com/weirhq/weir/coordinator/internal/plans"
	"github.com/weirhq/weir/coordinator/internal/usage"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/breakdown"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/internal/naming"
	"github.com/weirhq/weir/internal/rpc/auth"
	"github.com/weirhq/weir/quota"
)

// exportChunk is the size of an export's messages, in bytes.
const exportChunk = 32 << 10

// Usage implements UsageService, GrantService, GapService and BillingService.
type Usage struct {
	Ledger    *usage.Ledger
	Plans     *plans.Book
	Names     *naming.Resolver
	Customers *customers.Store
	Traffic   usage.Traffic
	// Held may be nil.
	Held outage.SumReader
}

// reveal replaces the digests whose values are known. The ledger looks for the others in its entries.
func (u Usage) reveal(ctx context.Context, attributes map[string]string) map[string]string {
	revealed, _ := u.Names.Reveal(ctx, attributes)
	return revealed
}

// customer returns the key values of a request that names them either way.
func (u Usage) customer(ctx context.Context, meter, period string, values []string, attributes map[string]string) ([]string, error) {
	switch {
	case meter == "":
		return nil, fmt.Errorf("%w: meter: is required; a policy without a meter uses its id", quota.ErrInvalid)
	case len(values) == 0:
		return u.Ledger.CustomerIn(ctx, meter, period, u.reveal(ctx, attributes))
	case len(attributes) > 0:
		return nil, fmt.Errorf("%w: customer: give either customer or attributes, not both", quota.ErrInvalid)
	}
	return values, nil
}

// GetUsage returns one customer's periods.
func (u Usage) GetUsage(ctx context.Context, r *weirv1.GetUsageRequest) (_ *weirv1.GetUsageResponse, err error) {
	if r.GetBreakdownBy() != "" && !r.GetBreakdown() {
		return nil, fmt.Errorf("%w: breakdownBy: needs breakdown; set that too", quota.ErrInvalid)
	}

	f := usage.Filter{Meter: r.GetMeter(), Period: r.GetPeriod()}
	f.Customer, err = u.customer(ctx, f.Meter, f.Period, r.GetCustomer(), r.GetAttributes())
	if err != nil {
		return nil, err
	}
	page, err := u.Plans.History(ctx, f, usage.PageRequest{Size: int(r.GetPageSize()), Token: r.GetPageToken()})
	entries := u.withHeld(ctx, page.Entries)
	if r.GetDaily() {
		for i, e := range page.Entries {
			for _, d := range e.Daily() {
				entries[i].Days = append(entries[i].Days, &weirv1.DailyUsage{Day: d.Day, Used: d.Used})
			}
		}
	}
	if r.GetBreakdown() && err == nil {
		err = u.addBreakdowns(ctx, entries, page.Entries, breakdown.Split{Daily: r.GetDaily(), By: r.GetBreakdownBy()})
	}
	return &weirv1.GetUsageResponse{Entries: entries, NextPageToken: page.NextToken}, err
}

// withHeld converts entries, and adds the held corrections that the answering nodes know of.
func (u Usage) withHeld(ctx context.Context, entries []usage.Entry) []*weirv1.UsageEntry {
	messages := toUsageEntries(entries)
	if u.Held == nil || len(entries) == 0 {
		return messages
	}

	byKey := map[string]*weirv1.UsageEntry{}
	for i, m := range messages {
		byKey[entries[i].Account.Key] = m
	}
	sums, _ := u.Held.HeldSums(ctx, slices.Collect(maps.Keys(byKey)))
	for _, s := range sums {
		if m := byKey[s.Key]; m != nil && s.Units != 0 {
			m.Held = new(m.GetHeld() + s.Units)
		}
	}
	return messages
}

// ListUsage lists the customers nearest their limit.
func (u Usage) ListUsage(ctx context.Context, r *weirv1.ListUsageRequest) (*weirv1.ListUsageResponse, error) {
	f := usage.Filter{Meter: r.GetMeter(), Period: r.GetPeriod()}
	page, err := u.Plans.Top(ctx, f, usage.PageRequest{Size: int(r.GetPageSize()), Token: r.GetPageToken()})
	return &weirv1.ListUsageResponse{Entries: u.withHeld(ctx, page.Entries), NextPageToken: page.NextToken}, err
}

// ExportUsage streams a CSV or JSON file.
func (u Usage) ExportUsage(ctx context.Context, r *weirv1.ExportUsageRequest, stream *connect.ServerStream[weirv1.ExportUsageResponse]) error {
	f := usage.Filter{Meter: r.GetMeter(), Period: r.GetPeriod()}
	if r.GetEndsFrom() != nil {
		f.EndsFrom = r.GetEndsFrom().AsTime()
	}
	if r.GetEndsBefore() != nil {
		f.EndsBefore = r.GetEndsBefore().AsTime()
	}
	until, err := u.Ledger.Backlogs().CompleteUntil(ctx) // before the rows are read
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(exportWriter{stream}, exportChunk)
	export := usage.ExportRequest{Filter: f, Format: cmp.Or(usage.Format(r.GetFormat()), usage.CSV), Daily: r.GetDaily(), Review: r.GetReview()}
	export.Breakdown = r.GetBreakdown()
	last := &weirv1.ExportUsageResponse{InDoubt: new(false)}
	export.OnDoubt = func() { last.InDoubt = new(true) }
	if r.GetCountToReview() {
		export.OnReview = func() { last.RowsToReview++ }
	}
	if r.GetNames() {
		export.Names = u.Customers.NamesOf
	}
	last.Warnings, err = u.Ledger.ExportFile(ctx, w, export)
	if err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if !until.IsZero() {
		last.CompleteUntil = timestamppb.New(until.Truncate(time.Second))
	}
	return stream.Send(last)
}

type exportWriter struct {
	stream *connect.ServerStream[weirv1.ExportUsageResponse]
}

func (w exportWriter) Write(data []byte) (int, error) {
	if err := w.stream.Send(&weirv1.ExportUsageResponse{Data: data}); err != nil {
		return 0, err
	}
	return len(data), nil
}

var errHashOfUnhashedKey = fmt.Errorf("%w: apiKey: checks send this key unhashed, so a grant to its hash would not reach them, and nothing was granted. "+
	"Give apiKey=KEY, as checks send it. If they have moved behind a gateway, send one request through it first", quota.ErrInvalid)

// Grant tops up a customer's quota.
func (u Usage) Grant(ctx context.Context, r *weirv1.GrantRequest) (*weirv1.GrantResponse, error) {
	attributes := u.reveal(ctx, r.GetAttributes())
	if err := u.Customers.CheckGrant(ctx, r.GetPolicy(), attributes); err != nil {
		return nil, err
	}
	misses, err := u.Ledger.MissesChecks(ctx, r.GetPolicy(), attributes, u.Names.Checked)
	if err != nil {
		return nil, err
	}
	if misses {
		return nil, errHashOfUnhashedKey
	}

	result, err := u.Ledger.Grant(ctx, usage.GrantRequest{
		ID: r.GetId(), Policy: r.GetPolicy(), Attributes: attributes, Amount: r.GetAmount(), Author: auth.Author(ctx), Message: r.GetMessage(),
	})
	if err != nil {
		return nil, err
	}
	return &weirv1.GrantResponse{Entry: u.changedEntry(ctx, result.Entry), Duplicate: result.Duplicate, PendingRegions: result.PendingRegions, Withdrawn: result.Withdrawn}, nil
}

// WithdrawGrant takes a top-up back.
func (u Usage) WithdrawGrant(ctx context.Context, r *weirv1.WithdrawGrantRequest) (*weirv1.WithdrawGrantResponse, error) {
	result, err := u.Ledger.Withdraw(ctx, usage.WithdrawRequest{ID: r.GetId(), Author: auth.Author(ctx), Message: r.GetMessage()})
	if err != nil {
		return nil, err
	}
	return &weirv1.WithdrawGrantResponse{Entry: u.changedEntry(ctx, result.Entry), Amount: result.Amount, Duplicate: result.Duplicate, PendingRegions: result.PendingRegions}, nil
}

// changedEntry shows an entry as the lists do. Its change is stored, so this does not fail.
func (u Usage) changedEntry(ctx context.Context, e usage.Entry) *weirv1.UsageEntry {
	entries := []usage.Entry{e}
	_ = u.Plans.PutInForce(ctx, entries) // or else it has the limit of its latest check
	return toUsageEntry(entries[0])
}

func toUsageEntries(entries []usage.Entry) []*weirv1.UsageEntry {
	out := make([]*weirv1.UsageEntry, len(entries))
	for i, e := range entries {
		out[i] = toUsageEntry(e)
	}
	return out
}

func toUsageEntry(e usage.Entry) *weirv1.UsageEntry {
	s := e.Summary(time.Now())
	m := &weirv1.UsageEntry{
		Meter: s.Meter, Customer: s.Customer, Period: s.Period, Policy: s.Policy, Unit: s.Unit,
		Used: s.Used, Limit: s.Limit, Granted: s.Granted, Waived: s.Waived, Remaining: s.Remaining, Overage: s.Overage,
		Percent: e.Percent(), Regions: s.Regions, Final: s.Final, Included: s.Included,
	}
	if p := e.Planned; p != nil {
		m.Planned = &weirv1.QuotaAmount{Limit: p.Limit, Unlimited: p.Unlimited}
	}
	if row := e.Row(); row.SparedByCheck() {
		m.PlannedOverage = new(row.PlannedOverage())
	}
	if !s.End.IsZero() {
		m.Start, m.End = timestamppb.New(s.Start), timestamppb.New(s.End)
	}
	return m
}
