package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/moment"
	"github.com/weirhq/weir/internal/gen/appv1/appv1connect"
	"github.com/weirhq/weir/internal/rpc/wire"
)

func (c *cli) traffic() *cobra.Command {
	r := &weirv1.GetTrafficRequest{}
	var since, until string
	cmd := c.ask("traffic", "Show each region's admitted checks, denied checks and share over time", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		span, err := readTimeRange(since, until)
		if err != nil {
			return err
		}
		r.Since = span.since
		r.Until = span.until

		a, err := appv1connect.NewTrafficServiceClient(c.http, c.server).GetTraffic(ctx, r)
		if wire.IsUnimplemented(err) {
			return fmt.Errorf("%s is not a coordinator; name one with --server", c.server)
		} else if err != nil {
			return err
		}
		return c.print(a, trafficRows(a, span.zone)...)
	})

	cmd.Long = cmd.Short + `.

Minutes are kept for a day, and hours for 35 days. REPORTS says whether all of the region's
nodes have reported: partial counts are lower bounds, and missing ones are unknown. In the MODE
shadow, DENIED counts checks that passed; mixed is a step in which the mode changed.

--since and --until take the same forms as in weir denials.`
	cmd.Example = `  weir traffic
  weir traffic --policy api-free --since 7d
  weir traffic --region eu-west --since 14:00 --until 14:30 -o json`
	cmd.Flags().StringVar(&r.Policy, "policy", "", "only the checks of this policy, with its shares")
	cmd.Flags().StringVar(&r.Region, "region", "", "only this region")
	mark(cmd.Flags().Lookup("region"), commandLineOnly) // on a node's host, WEIR_REGION is set
	cmd.Flags().StringVar(&since, "since", "", `first minute, such as 2h or "yesterday 14:05" (default 1h before --until, or 24h with --step hour)`)
	cmd.Flags().StringVar(&until, "until", "", "last minute or day, written like --since (default now)")
	cmd.Flags().StringVar(&r.Step, "step", "", "minute or hour (default minute for up to 3h within the last day)")
	return cmd
}

// trafficRows lists the points by time, and then by region.
func trafficRows(a *weirv1.GetTrafficResponse, zone *time.Location) [][]string {
	// The column MODE appears only if some denials were not real.
	withMode := slices.ContainsFunc(a.GetSeries(), func(s *weirv1.TrafficSeries) bool {
		return slices.ContainsFunc(s.GetPoints(), func(p *weirv1.TrafficPoint) bool { return p.GetMode() != "" })
	})

	byStart := map[time.Time][][]string{}
	for _, series := range a.GetSeries() {
		for _, p := range series.GetPoints() {
			start := p.GetStart().AsTime()
			row := append([]string{start.In(zone).Format(moment.Layout), series.GetRegion()}, trafficCells(p)...)
			if withMode {
				row = append(row, cmp.Or(p.GetMode(), "enforced"))
			}
			byStart[start] = append(byStart[start], row)
		}
	}
	if len(byStart) == 0 {
		return [][]string{{"no reports in this range; nodes report each minute when it ends"}}
	}

	rows := [][]string{{strings.ToUpper(a.GetStep()), "REGION", "ADMITTED", "DENIED", "SHARE", "REPORTS"}}
	if withMode {
		rows[0] = append(rows[0], "MODE")
	}
	for _, start := range slices.SortedFunc(maps.Keys(byStart), time.Time.Compare) {
		rows = append(rows, byStart[start]...)
	}
	return rows
}

func trafficCells(p *weirv1.TrafficPoint) []string {
	if p.Admitted == nil {
		return []string{"-", "-", "-", "missing"}
	}

	share := "-"
	if p.Share != nil {
		share = fmt.Sprintf("%.0f%%", 100*p.GetShare())
	}
	reports := "complete"
	if p.GetPartial() {
		reports = "partial"
	}
	return []string{strconv.FormatInt(p.GetAdmitted(), 10), strconv.FormatInt(p.GetDenied(), 10), share, reports}
}
