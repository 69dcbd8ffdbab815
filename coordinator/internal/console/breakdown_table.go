package console

import (
	"context"
	"net/url"
	"slices"

	"github.com/weirhq/weir/coordinator/internal/customers"
	"github.com/weirhq/weir/coordinator/internal/handlers"
	"github.com/weirhq/weir/coordinator/internal/usage"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/breakdown"
	"github.com/weirhq/weir/internal/model/directory"
)

// summaryRows is the number of values of each attribute on a customer's page. The breakdown's own page has all.
const summaryRows = 5

// breakdownTable lists the sums by one attribute, or the combinations of all.
type breakdownTable struct {
	// By is empty in the table of combinations.
	By         string
	Attributes []string
	Rows       []breakdownRow
	// Download is empty in a summary.
	Download string
}

type breakdownRow struct {
	breakdown.Row
	// Cells has one for each of the table's attributes. It is nil in the row of the others, and in the remainder.
	Cells []breakdownCell
	// Percent is the row's part of all positive ones.
	Percent float64
}

type breakdownCell struct {
	Value string
	// Ended marks an API key that was revoked or has expired.
	Ended bool
}

// newBreakdownTable lists the largest of some rows, and adds the rest to the others.
func newBreakdownTable(rows []breakdown.Row, limit int) *breakdownTable {
	t := &breakdownTable{Attributes: breakdown.AttributesOf(rows)}
	other := breakdown.Row{Kind: breakdown.Other}
	var remainder breakdown.Row
	for _, row := range rows {
		switch {
		case row.Kind == breakdown.Remainder:
			remainder = row
		case row.Kind == breakdown.Other || len(t.Rows) == limit:
			other.Used += row.Used
		default:
			t.Rows = append(t.Rows, breakdownRow{Row: row, Cells: cellsOf(row, t.Attributes)})
		}
	}
	t.Rows = append(t.Rows, breakdownRow{Row: other}, breakdownRow{Row: remainder})
	t.Rows = slices.DeleteFunc(t.Rows, func(row breakdownRow) bool { return row.Used == 0 })

	var total int64
	for _, row := range t.Rows {
		total += max(0, row.Used)
	}
	for i := range t.Rows {
		t.Rows[i].Percent = percentOf(max(0, t.Rows[i].Used), total)
	}
	return t
}

func cellsOf(row breakdown.Row, attributes []string) (cells []breakdownCell) {
	values := row.Attributes()
	for _, name := range attributes {
		cells = append(cells, breakdownCell{Value: values[name]})
	}
	return cells
}

// sumTables returns a table for each attribute.
func sumTables(p breakdown.Period, limit int) (tables []*breakdownTable) {
	for _, attribute := range p.Attributes() {
		t := newBreakdownTable(p.Rows(breakdown.Split{By: attribute}), limit)
		t.By = attribute
		tables = append(tables, t)
	}
	return tables
}

// markEndedKeys asks the directory about the API keys in some tables.
func markEndedKeys(ctx context.Context, store *customers.Store, tables []*breakdownTable) error {
	cells := map[*breakdownCell]keyhash.Hash{}
	var digests []keyhash.Hash
	for _, t := range tables {
		column := slices.Index(t.Attributes, directory.KeyAttribute)
		for _, row := range t.Rows {
			if column < 0 || row.Cells == nil {
				continue
			}
			if digest, ok := keyhash.ParseDigest(row.Cells[column].Value); ok {
				cells[&row.Cells[column]] = digest
				digests = append(digests, digest)
			}
		}
	}

	named, err := store.NameKeys(ctx, digests)
	for cell, digest := range cells {
		cell.Ended = named[digest].Ended
	}
	return err
}

// breakdownLink leads to the page of a period.
func breakdownLink(e *weirv1.UsageEntry) string { return periodLink("breakdown", e) }

// periodLink is link for a page about one customer, meter and period.
func periodLink(page string, e *weirv1.UsageEntry, parameters ...string) string {
	target := link(page, append(parameters, "meter", e.GetMeter(), "period", e.GetPeriod())...)
	if len(e.GetCustomer()) > 0 {
		target += "&" + url.Values{"customer": e.GetCustomer()}.Encode()
	}
	return target
}

// loadBreakdown reads an entry again, with its breakdown.
func loadBreakdown(ctx context.Context, ledger *usage.Ledger, e *weirv1.UsageEntry) (entry usage.Entry, period breakdown.Period, err error) {
	page, err := ledger.History(ctx, usage.Filter{Meter: e.GetMeter(), Customer: e.GetCustomer(), Period: e.GetPeriod()}, usage.PageRequest{Size: 1})
	if err != nil {
		return entry, period, err
	}

	err = ledger.BreakDown(ctx, page.Entries, func(i int, p breakdown.Period) error {
		entry = page.Entries[i]
		period = p
		return nil
	})
	return entry, period, err
}

// breakdownSummary is the part of a breakdown that a card shows.
type breakdownSummary struct {
	Entry *weirv1.UsageEntry
	Sums  []*breakdownTable
}

// readBreakdown adds that of the card's latest period with usage, if any is stored.
func (k *card) readBreakdown(ctx context.Context, usageAPI handlers.Usage) error {
	i := slices.IndexFunc(k.Usage, func(e *weirv1.UsageEntry) bool { return e.GetUsed() != 0 })
	if i < 0 {
		return nil
	}
	_, period, err := loadBreakdown(ctx, usageAPI.Ledger, k.Usage[i])
	sums := sumTables(period, summaryRows)
	if len(sums) == 0 {
		return err
	}

	k.Breakdown = &breakdownSummary{k.Usage[i], sums}
	return markEndedKeys(ctx, usageAPI.Customers, sums)
}
