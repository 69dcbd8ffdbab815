package console

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/weirhq/weir/coordinator/internal/handlers"
	"github.com/weirhq/weir/coordinator/internal/usage"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/breakdown"
	"github.com/weirhq/weir/quota"
)

var errNoUsage = fmt.Errorf("%w: no usage of this customer is stored for that meter and period", quota.ErrNotFound)

type breakdownView struct {
	Entry *weirv1.UsageEntry
	Who   *customerLink
	// Periods are the customer's latest, newest first.
	Periods []*weirv1.UsageEntry

	// Days are newest first, and add up to the period's usage together with the Remainder.
	Days      []breakdownDay
	Remainder int64
	Zone      string
	// Day is the selected one, or empty for the whole period.
	Day string

	Sums         []*breakdownTable
	Combinations *breakdownTable
}

type breakdownDay struct {
	Date, Name, Link string
	Used             int64
}

// breakdownPage shows where one customer's usage of a period went.
type breakdownPage struct {
	layout     *layout
	database   *database
	linker     *linker
	downloader *downloader
	usageAPI   handlers.Usage
}

func (w *wiring) routeBreakdown(rt *router) {
	pg := &breakdownPage{layout: w.layout, database: w.database, linker: w.linker, downloader: w.downloader, usageAPI: w.Usage}
	rt.get("breakdown", readProcedure, pg.show)
	rt.get("breakdown.csv", readProcedure, pg.download)
}

// selectedUsage is what the page and its downloads are about.
type selectedUsage struct {
	shown  *weirv1.UsageEntry
	stored usage.Entry
	// day is empty if part is the whole period.
	day          string
	period, part breakdown.Period
}

func (pg *breakdownPage) find(ctx context.Context, r *request) (s selectedUsage, err error) {
	if err := pg.database.outage(); err != nil {
		return s, err
	}
	s.day = r.Form.Get("day")
	if _, err := time.Parse(time.DateOnly, s.day); err != nil && s.day != "" {
		return s, invalid("day: must be a date such as 2027-03-04; choose one under Days")
	}

	found, err := pg.usageAPI.GetUsage(ctx, &weirv1.GetUsageRequest{Meter: r.Form.Get("meter"), Customer: r.Form["customer"], Period: r.Form.Get("period"), PageSize: 1})
	if len(found.GetEntries()) == 0 {
		return s, cmp.Or(err, errNoUsage)
	}
	s.shown = found.GetEntries()[0]

	s.stored, s.period, err = loadBreakdown(ctx, pg.usageAPI.Ledger, s.shown)
	s.part = s.period
	if s.day != "" {
		s.part = s.period.Day(s.day)
	}
	return s, err
}

func (pg *breakdownPage) show(ctx context.Context, w http.ResponseWriter, r *request) error {
	s, err := pg.find(ctx, r)
	if err != nil {
		return err
	}
	v := newBreakdownView(s, time.Now())
	if err := markEndedKeys(ctx, pg.usageAPI.Customers, append(slices.Clone(v.Sums), v.Combinations)); err != nil {
		return err
	}

	e := s.shown
	periods, err := pg.usageAPI.GetUsage(ctx, &weirv1.GetUsageRequest{Meter: e.GetMeter(), Customer: e.GetCustomer(), PageSize: usagePeriods})
	if err != nil {
		return err
	}
	v.Periods = periods.GetEntries()

	v.Who, err = pg.linker.linkAccount(ctx, pg.database.catalogue(ctx), e.GetPolicy(), e.GetMeter(), e.GetCustomer())
	if err != nil {
		return err
	}
	pg.linker.addNames(ctx, []*customerLink{v.Who})

	pg.layout.render(w, r, page{template: "breakdown", Title: "Where the usage went", Section: "Customers", View: v})
	return nil
}

func newBreakdownView(s selectedUsage, now time.Time) breakdownView {
	v := breakdownView{Entry: s.shown, Day: s.day, Zone: cmp.Or(s.stored.Record.Terms.Zone, "UTC")}

	v.Sums = sumTables(s.part, breakdown.Shown)
	for _, t := range v.Sums {
		t.Download = periodLink("breakdown.csv", s.shown, "day", s.day, "by", t.By)
	}
	v.Combinations = newBreakdownTable(s.part.Rows(breakdown.Split{}), breakdown.Shown)
	v.Combinations.Download = periodLink("breakdown.csv", s.shown, "day", s.day)

	if zone, err := time.LoadLocation(v.Zone); err == nil {
		now = now.In(zone)
	}
	today := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, time.UTC)
	for _, row := range slices.Backward(s.period.Days()) {
		if row.Kind == breakdown.Remainder {
			v.Remainder = row.Used
		} else {
			v.Days = append(v.Days, breakdownDay{row.Day, dayName(row.Day, today), periodLink("breakdown", s.shown, "day", row.Day), row.Used})
		}
	}
	return v
}

// download sends one table of the page.
func (pg *breakdownPage) download(ctx context.Context, w http.ResponseWriter, r *request) error {
	s, err := pg.find(ctx, r)
	if err != nil {
		return err
	}
	by := r.Form.Get("by")
	if by != "" && !slices.Contains(s.part.Attributes(), by) {
		return invalid("by: this usage is not split by %.100q; follow the link above a table", by)
	}

	rows := s.part.Rows(breakdown.Split{By: by, Daily: s.day != ""})
	return pg.downloader.send(ctx, w, r, "breakdown.csv", func(_ context.Context, file io.Writer) error {
		return s.stored.WriteBreakdown(file, rows, breakdown.AttributesOf(rows))
	})
}
