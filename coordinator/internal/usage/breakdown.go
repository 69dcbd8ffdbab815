package usage

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/weirhq/weir/internal/base/spreadsheet"
	"github.com/weirhq/weir/internal/model/breakdown"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

const (
	// maxDayLead is how far a node's date may be ahead, by its time zone and its clock.
	maxDayLead = 48 * time.Hour
	// breakdownsAtOnce bounds the entries whose sheets are in memory together. Each can have megabytes.
	breakdownsAtOnce = 25
)

// ReportBreakdowns adds the sheets of a node.
func (l *Ledger) ReportBreakdowns(ctx context.Context, sheets []*breakdown.Sheet) error {
	for i, s := range sheets {
		if s.Account == "" || !plainText(s.Account) {
			return fmt.Errorf("%w: sheets[%d].account: must be the key of a usage record", quota.ErrInvalid, i)
		}
		if s.Day.IsZero() || time.Until(s.Day) > maxDayLead {
			return fmt.Errorf("%w: sheets[%d].day: must be a date up to tomorrow; check the node's clock", quota.ErrInvalid, i)
		}
	}
	return l.store.Breakdowns().Add(ctx, sheets)
}

// BreakDown calls visit with each entry's position, and its breakdown.
func (l *Ledger) BreakDown(ctx context.Context, entries []Entry, visit func(i int, p breakdown.Period) error) error {
	set, err := l.policies.Newest(ctx)
	if err != nil {
		return err
	}
	view := breakdown.View{Secrets: breakdown.SecretsOf(set.Policies), Patterns: breakdown.PatternsOf(set.Policies)}

	i := 0
	for some := range slices.Chunk(entries, breakdownsAtOnce) {
		keys := make([]string, len(some))
		for j := range some {
			keys[j] = some[j].Account.Key
		}
		sheets, err := l.store.Breakdowns().Load(ctx, keys, breakdown.FirstDay(time.Now()))
		if err != nil {
			return err
		}

		for j := range some {
			if err := visit(i, view.Period(sheets[keys[j]], some[j].Record.Used())); err != nil {
				return err
			}
			i++
		}
	}
	return nil
}

// ForgetBreakdowns removes those of some entries, whose usage stays.
func (l *Ledger) ForgetBreakdowns(ctx context.Context, keys []string) error {
	return l.store.Breakdowns().Forget(ctx, keys)
}

func (l *Ledger) pruneBreakdowns(ctx context.Context, now time.Time) error {
	return l.store.Breakdowns().Prune(ctx, breakdown.FirstDay(now))
}

// breakdownRow is a row of an export with ExportRequest.Breakdown.
type breakdownRow struct {
	Meter    string            `json:"meter"`
	Customer []string          `json:"customer"`
	Period   string            `json:"period"`
	Day      string            `json:"day,omitempty"`
	Unit     string            `json:"unit,omitempty"`
	Kind     breakdown.Kind    `json:"kind"`
	Values   map[string]string `json:"values"`
	Used     int64             `json:"used"`
	Final    bool              `json:"final"`
	nameColumn

	// columns are the attributes that have a cell in CSV.
	columns []string
}

func (b breakdownRow) cells() []string {
	cells := []string{
		spreadsheet.Escape(b.Meter), spreadsheet.Key(b.Customer), b.Period, b.Day, spreadsheet.Escape(b.Unit),
		string(b.Kind), numberCell(&b.Used), strconv.FormatBool(b.Final),
	}
	for _, name := range b.columns {
		cells = append(cells, spreadsheet.Escape(b.Values[name]))
	}
	return b.after(cells)
}

// breakdownContent is the exportContent with breakdownRows.
type breakdownContent struct {
	ledger *Ledger
	daily  bool
	// columns are the attributes that split the selected meters now, and then those that did while days are kept.
	columns []string
	// isSplit says that a quota has a breakdown now.
	isSplit bool
}

func (l *Ledger) newBreakdownContent(ctx context.Context, r ExportRequest) (breakdownContent, error) {
	c := breakdownContent{ledger: l, daily: r.Daily}
	oldest := breakdown.FirstDay(time.Now()).Add(-maxDayLead)

	var replaced time.Time
	err := l.policies.PastQuotas(ctx, func(revision policystore.Revision, quotas []quota.Policy) {
		isNewest := replaced.IsZero()
		if !isNewest && replaced.Before(oldest) {
			return
		}

		for _, name := range breakdown.AttributesIn(quotas, r.Meter) {
			c.isSplit = c.isSplit || isNewest
			if !slices.Contains(c.columns, name) {
				c.columns = append(c.columns, name)
			}
		}
		replaced = revision.Time
	})
	return c, err
}

// WriteBreakdown writes rows of the entry as the CSV file of an export, with a column for each given attribute.
func (e Entry) WriteBreakdown(w io.Writer, rows []breakdown.Row, attributes []string) error {
	c := breakdownContent{columns: attributes}
	file := newCSVWriter(w, c.header(), false)
	if err := c.writeRows(file, e, nameColumn{}, rows); err != nil {
		return err
	}
	return file.close()
}

func (c breakdownContent) header() []string {
	header := []string{"meter", "customer", "period", "day", "unit", "kind", "used", "final"}
	for _, name := range c.columns {
		header = append(header, spreadsheet.Escape("by."+name))
	}
	return header
}

func (c breakdownContent) write(ctx context.Context, file rowWriter, entries []Entry, names []nameColumn) error {
	return c.ledger.BreakDown(ctx, entries, func(i int, p breakdown.Period) error {
		return c.writeRows(file, entries[i], names[i], p.Rows(breakdown.Split{Daily: c.daily}))
	})
}

func (c breakdownContent) writeRows(file rowWriter, e Entry, name nameColumn, rows []breakdown.Row) error {
	s := e.Summary(time.Now())
	for _, row := range rows {
		err := file.write(breakdownRow{
			Meter: s.Meter, Customer: s.Customer, Period: s.Period, Day: row.Day, Unit: s.Unit,
			Kind: row.Kind, Values: row.Attributes(), Used: row.Used, Final: s.Final, nameColumn: name, columns: c.columns,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c breakdownContent) warnings() (reviews, others []string) {
	if c.isSplit {
		return nil, nil
	}
	return nil, []string{"no quota of this export has a breakdown, so its new usage is a remainder; add one such as breakdown: [route, apiKey]"}
}
