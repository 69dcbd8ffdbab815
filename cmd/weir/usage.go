package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
)

func (c *cli) usage() *cobra.Command {
	return group("usage", "Show, export and send the usage of calendar quotas, and withdraw grants", c.usageShow(), c.usageTop(), c.usageExport(), c.usageInclude(), c.usageGaps(), c.usageAcknowledge(), c.usageWithdraw(),
		c.usageEnter(), c.usageImport(), c.usageSend())
}

func (c *call) usageClient() weirv1connect.UsageServiceClient {
	return weirv1connect.NewUsageServiceClient(c.http, c.server)
}

func (c *cli) usageShow() *cobra.Command {
	r := &weirv1.GetUsageRequest{}
	key := &customerKey{}
	var cmd *cobra.Command
	cmd = c.ask("show [METER] CUSTOMER", "Show one customer's usage by period and region", coordinatorURL, cobra.ArbitraryArgs, func(ctx context.Context, c *call, args []string) error {
		r.Breakdown = r.GetBreakdown() || r.GetBreakdownBy() != ""
		q, err := c.quotasOf(ctx, key, args, func(first string) *weirv1.ResolveNameRequest {
			return &weirv1.ResolveNameRequest{Meter: first, Partial: true}
		})
		if err != nil {
			return err
		}
		if (len(args) > 1 || q != nil) && marked(cmd.Flag("customer"), setByEnvironment) {
			r.Customer = nil
		}
		if q != nil && len(q.meters()) == 0 {
			fmt.Fprintf(c.err, "note: no quota or usage of customer %q is known. To look on one meter, run:\n  weir usage show METER customer=ID\n", q.id)
			return c.print(&weirv1.GetUsageResponse{}, usageRows(r, nil)...)
		}
		if q != nil && len(q.meters()) > 1 {
			return c.showMeters(ctx, key, r, q)
		} else if q != nil {
			args = append(q.meters(), q.arguments...)
		}
		page, err := c.getUsage(ctx, key, r, args)
		if err != nil {
			return err
		}
		if r.GetBreakdown() {
			c.noteMissingBreakdown(page.GetEntries())
		}
		if _, isHash := keyhash.ParseHex(r.GetAttributes()[directory.KeyAttribute]); isHash && len(page.GetEntries()) == 0 {
			fmt.Fprintln(c.err, "note: no usage is stored for the key's hash; if checks send the key unhashed, give apiKey=KEY")
		}
		return c.printUsagePage(page, page.GetNextPageToken(), usageRows(r, page.GetEntries()))
	})
	cmd.Long = `Show one customer's usage by period and region.

CUSTOMER is an id, NAME=VALUE for each part of the meter's key, or --api-key.
Without METER, it shows all meters that apply to a customer of the directory, or that they have used.

` + breakdownHelp
	cmd.Example = "  weir usage show acme\n  weir usage show api-calls customer=acme\n  weir usage show acme --breakdown\n  weir usage show acme --by apiKey"
	key.register(cmd)
	cmd.Flags().StringArrayVar(&r.Customer, "customer", nil, "key value as reports show it, in place of NAME=VALUE; repeat for each part of the key")
	cmd.Flags().StringVar(&r.Period, "period", "", "show only this period, for example month:2026-12")
	cmd.Flags().BoolVar(&r.Daily, "daily", false, "split each period's usage by day")
	cmd.Flags().BoolVar(&r.Breakdown, "breakdown", false, "split the usage by the attributes in the quota's breakdown, such as the route")
	cmd.Flags().StringVar(&r.BreakdownBy, "by", "", "sum the breakdown by one of its attributes, such as apiKey")
	usagePageFlags(cmd, &r.PageSize, &r.PageToken)
	return cmd
}

// getUsage completes and sends a request for the arguments METER CUSTOMER.
func (c *call) getUsage(ctx context.Context, key *customerKey, r *weirv1.GetUsageRequest, args []string) (*weirv1.GetUsageResponse, error) {
	r.Meter = args[0]
	if len(args) > 1 || key.apiKey != "" {
		name, err := c.readKey(ctx, key, &weirv1.ResolveNameRequest{Meter: args[0], Arguments: args[1:], Partial: true})
		if err != nil {
			return nil, err
		}
		r.Attributes = name.GetAttributes()
	}

	page, err := c.usageClient().GetUsage(ctx, r)
	return page, cmp.Or(err, checkSums(page, r.GetBreakdownBy()))
}

// showMeters prints the first page of each of a customer's meters whose key the arguments determine.
func (c *call) showMeters(ctx context.Context, key *customerKey, r *weirv1.GetUsageRequest, q *customerQuotas) error {
	if r.GetPageToken() != "" {
		return exitError{misuse, fmt.Errorf("--page-token: works for one meter at a time; name one of %s before the customer", strings.Join(q.meters(), ", "))}
	}
	all, rows := &weirv1.GetUsageResponse{}, [][]string{append([]string{"METER"}, usageRows(r, nil)[0]...)}
	var refusal error
	shown := 0
	for _, meter := range q.meters() {
		page, err := c.getUsage(ctx, key, r, append([]string{meter}, q.arguments...))
		if isMisuse(err) || wire.IsInvalid(err) {
			fmt.Fprintf(c.err, "note: meter %s is not shown: %s\n", meter, wire.Message(err))
			refusal = err
			continue
		} else if err != nil {
			return err
		}
		if page.GetNextPageToken() != "" {
			fmt.Fprintf(c.err, "note: meter %s has more periods; put it first to page through them\n", meter)
		}
		for _, row := range usageRows(r, page.GetEntries())[1:] {
			rows = append(rows, append([]string{meter}, row...))
		}
		all.Entries, shown = append(all.Entries, page.GetEntries()...), shown+1
	}
	if shown == 0 {
		return refusal
	}
	if r.GetBreakdown() { // all meters share its columns
		c.noteMissingBreakdown(all.GetEntries())
		rows = usageRows(r, all.GetEntries())
	}
	return c.print(all, rows...)
}

func usageRows(r *weirv1.GetUsageRequest, entries []*weirv1.UsageEntry) [][]string {
	if r.GetBreakdown() {
		return breakdownRows(entries, r.GetDaily())
	}
	if r.GetDaily() {
		return dayRows(entries)
	}
	return periodRows(entries)
}

func periodRows(entries []*weirv1.UsageEntry) [][]string {
	rows := [][]string{{"PERIOD", "POLICY", "USED", "LIMIT", "GRANTED", "REMAINING", "REGIONS", "INCLUDED", "OVERAGE"}}
	for _, e := range entries {
		var regions []string
		for _, region := range slices.Sorted(maps.Keys(e.GetRegions())) {
			regions = append(regions, fmt.Sprintf("%s=%d", region, e.GetRegions()[region]))
		}
		bill := []string{cmp.Or(strings.Join(regions, " "), "-"), unitsOrUnlimited(e.Included), strconv.FormatInt(e.GetOverage(), 10)}
		rows = append(rows, slices.Concat([]string{e.GetPeriod(), e.GetPolicy()}, balanceCells(e), bill))
	}
	return rows
}

func dayRows(entries []*weirv1.UsageEntry) [][]string {
	rows := [][]string{{"PERIOD", "DAY", "USED"}}
	for _, e := range entries {
		for _, d := range e.GetDays() {
			rows = append(rows, []string{e.GetPeriod(), cmp.Or(d.GetDay(), "unknown"), strconv.FormatInt(d.GetUsed(), 10)})
		}
	}
	return rows
}

func (c *cli) usageTop() *cobra.Command {
	r := &weirv1.ListUsageRequest{}
	cmd := c.ask("top [METER]", "List the customers nearest their limit", coordinatorURL, cobra.MaximumNArgs(1), func(ctx context.Context, c *call, args []string) error {
		r.Meter = strings.Join(args, "")
		page, err := c.usageClient().ListUsage(ctx, r)
		if err != nil {
			return err
		}
		rows := [][]string{{"METER", "CUSTOMER", "PERIOD", "USED", "LIMIT", "GRANTED", "REMAINING", "PERCENT"}}
		for _, e := range page.GetEntries() {
			percent := fmt.Sprintf("%.0f", math.Floor(e.GetPercent()))
			rows = append(rows, slices.Concat([]string{e.GetMeter(), keyCell(e.GetCustomer()), e.GetPeriod()}, balanceCells(e), []string{percent}))
		}
		return c.printUsagePage(page, page.GetNextPageToken(), rows)
	})
	cmd.Flags().StringVar(&r.Period, "period", "", "period to list, for example month:2026-12 (default: each customer's current one)")
	usagePageFlags(cmd, &r.PageSize, &r.PageToken)
	return cmd
}

const exportHelp = `Write usage for billing to standard output.

Invoice only rows that need no review, from an export that exits with 0 and has no warning.
A row can need a review without a warning. The column toReview marks it, and a terminal shows
how many rows do. Charge an overage only if soft is true; see docs/billing.md.

Rows are sorted by period, meter and customer. Each appears once, but rows that are not final
can change while the export runs. start and end are in UTC. includedBy names the policy, override
or command that set included. If the customer has left that policy, and others had the same limit,
it names them all, joined by "or". --names works on meters that count by customer or apiKey.

In CSV, several key values form a JSON array in customer. So that a spreadsheet sees no formula,
an apostrophe precedes = + - @ or ' at the start of a value, or after a semicolon, tab or line
break. JSON holds the exact text, and also has remaining, regions, planned and reviewCause.

With --daily, a row has meter, customer, period, day, unit, used and final:

  A period's days add up to its usage, and follow its time zone.
  A check can be dated a minute late, or more while reports lag.
  A correction counts on the day it is made, or on the last day of an ended period, so a day
  can be negative. day is empty if the date is unknown, as for usage recovered after a restore.
  Lifetime credits follow the zone of the quota that overflows to them, or else the customer's.
  They keep only their latest 400 days with usage.

` + breakdownHelp + `
A row has kind (values, other or remainder) and used. JSON has its values, and CSV a column
such as by.route for each attribute that the quotas have, or had in the last 90 days.`

// usageExport does not use ask, whose timeout would cut off a large export.
func (c *cli) usageExport() *cobra.Command {
	r, k := &weirv1.ExportUsageRequest{}, &call{cli: c}
	var from, before time.Time
	var untilFile string
	cmd := &cobra.Command{
		Use: "export [METER]", Short: "Write usage for billing to standard output", Args: cobra.MaximumNArgs(1),
		Long:    exportHelp,
		Example: "  weir usage export --period month:2026-12 > december.csv",
		RunE: func(cmd *cobra.Command, args []string) error {
			c.started = true
			r.Meter = strings.Join(args, "")
			if !cmd.Flags().Changed("review") {
				r.Review = r.GetFormat() != "json" && !r.GetDaily() && !r.GetBreakdown()
			}
			r.CountToReview = c.errIsTerminal // scripts take any text there for a warning
			if !from.IsZero() {
				r.EndsFrom = timestamppb.New(from)
			}
			if !before.IsZero() {
				r.EndsBefore = timestamppb.New(before)
			}
			return wire.Plain(k.server, k.exportUsage(cmd.Context(), r, untilFile))
		},
	}
	f, layouts := cmd.Flags(), []string{time.DateOnly, time.RFC3339}
	f.StringVar(&k.server, "server", coordinatorURL, "URL of a coordinator")
	k.register(f)
	f.StringVar(&r.Format, "format", "csv", "csv or json")
	f.BoolVar(&r.Daily, "daily", false, "write one row per customer, period and day")
	f.BoolVar(&r.Breakdown, "breakdown", false, "split each row by the attributes in the quota's breakdown, such as the route")
	f.BoolVar(&r.Names, "names", false, "add a last column with each customer's name in the directory")
	f.BoolVar(&r.Review, "review", true, "add the columns toReview and soft to CSV, which say whether a bill needs a review and whether to charge its overage; off with --daily or --breakdown")
	f.StringVar(&r.Period, "period", "", "export only this period and its bridge, for example month:2026-12")
	f.StringVar(&untilFile, "complete-until-file", "", "write the time up to which the export is complete to this file; a terminal shows it anyway")
	f.TimeVar(&from, "ends-from", time.Time{}, layouts, "export periods that end at or after this date (UTC) or RFC 3339 time")
	f.TimeVar(&before, "ends-before", time.Time{}, layouts, "export periods that end before this date (UTC) or RFC 3339 time")
	return cmd
}

func (c *call) exportUsage(ctx context.Context, r *weirv1.ExportUsageRequest, untilFile string) error {
	if err := c.open(); err != nil {
		return err
	}
	defer c.http.CloseIdleConnections()
	stream, err := c.usageClient().ExportUsage(ctx, r)
	if err != nil {
		return err
	}
	defer stream.Close()
	until := "unknown"
	for stream.Receive() {
		if at := stream.Msg().GetCompleteUntil(); at != nil {
			until = at.AsTime().Format(time.RFC3339)
		}
		if _, err := c.data.Write(stream.Msg().GetData()); err != nil {
			return err
		}
		c.printWarnings(stream.Msg().GetWarnings())
		c.noteRowsToReview(r, stream.Msg().GetRowsToReview())
	}
	if err := stream.Err(); err != nil {
		return err
	}
	if c.errIsTerminal { // scripts take any other text there for a warning
		fmt.Fprintln(c.err, "Complete until:", until)
	}
	if untilFile == "" {
		return nil
	}
	if err := os.WriteFile(untilFile, []byte(until+"\n"), 0o600); err != nil {
		return fmt.Errorf("--complete-until-file: %w", err)
	}
	return nil
}

func (c *call) noteRowsToReview(r *weirv1.ExportUsageRequest, rows int64) {
	if rows == 0 {
		return
	}

	fmt.Fprintf(c.err, "note: bills in this export that need a review: %d. Do not invoice them yet.\n", rows)
	fmt.Fprintf(c.err, "To see why, run:\n  weir usage include %s --period %s --dry-run\n",
		cmp.Or(r.GetMeter(), "METER"), cmp.Or(r.GetPeriod(), "PERIOD"))
}

func usagePageFlags(cmd *cobra.Command, size *int32, token *string) {
	cmd.Flags().Int32Var(size, "page-size", 20, "number of rows, at most 1000")
	cmd.Flags().StringVar(token, "page-token", "", "continue where an earlier call ended")
}

func (c *call) printUsagePage(page proto.Message, next string, rows [][]string) error {
	err := c.print(page, rows...)
	if next != "" && c.output == "text" {
		fmt.Fprintln(c.err, "For the next page, add --page-token", next)
	}
	return err
}

// balanceCells returns the columns USED, LIMIT, GRANTED and REMAINING.
func balanceCells(e *weirv1.UsageEntry) []string {
	used := strconv.FormatInt(e.GetUsed(), 10)
	if e.GetWaived() > 0 {
		used += fmt.Sprintf(" (%d waived)", e.GetWaived())
	}
	if e.Held != nil {
		used += fmt.Sprintf(" (%d after held corrections)", max(0, e.GetUsed()+e.GetHeld()))
	}
	return []string{used, unitsOrUnlimited(e.Limit), strconv.FormatInt(e.GetGranted(), 10), unitsOrUnlimited(e.Remaining)}
}

func unitsOrUnlimited(n *int64) string {
	if n == nil {
		return "unlimited"
	}
	return strconv.FormatInt(*n, 10)
}
