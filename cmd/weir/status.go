package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/quota"
)

func (c *cli) status() *cobra.Command {
	cmd := c.ask("status", "Show nodes, their Redis, and how each limit is divided between regions", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		a, err := weirv1connect.NewStatusServiceClient(c.http, c.server).Status(ctx, &weirv1.StatusRequest{})
		if err != nil {
			return err
		}
		rows := [][]string{{"NODE", "REGION", "STATE", "LAST REPORT"}}
		if slices.ContainsFunc(a.GetNodes(), func(n *weirv1.NodeStatus) bool { return n.GetVersion() != "" }) {
			rows[0] = append(rows[0], "VERSION")
		}
		if slices.ContainsFunc(a.GetNodes(), func(n *weirv1.NodeStatus) bool { return len(n.GetRedisShards()) > 0 }) {
			rows[0] = append(rows[0], "REDIS")
		}
		for _, n := range a.GetNodes() {
			state := "gone"
			if n.GetAlive() {
				state = "alive"
			}
			rows = append(rows, []string{n.GetName(), n.GetRegion(), state, when(n.GetLastReport()), n.GetVersion(), redisCell(n)}[:len(rows[0])])
			if policies := n.GetUnsupportedPolicies(); len(policies) > 0 {
				fmt.Fprintf(c.err, "warning: node %s is too old to enforce %s; upgrade it\n", n.GetName(), strings.Join(policies, ", "))
			}
		}
		outages := redisOutages(a.GetNodes())
		rows = append(rows, outageRows(outages)...)
		if problem := a.GetDatabaseError(); problem != "" {
			return errors.Join(c.print(a, rows...), outageError(outages), errors.New(problem+"\nNodes keep their last policies and shares."))
		}
		c.noteDrains(ctx)
		rows = append(rows, nil)
		rows = append(rows, shareRows(a)...)
		return errors.Join(c.print(a, rows...), outageError(outages))
	})
	cmd.Long = cmd.Short + ".\n\nThe exit code is 1 while the database or a Redis shard is down."
	return cmd
}

// shareRows returns a table of each policy's shares. Its first row says why they stand still.
func shareRows(status *weirv1.StatusResponse) [][]string {
	rows := [][]string{{"POLICY", "REGION", "SHARE", "DEMAND", "LAST MOVE", "TARGET", "WAITING"}}
	for _, p := range status.GetPolicies() {
		waiting := p.GetWaitMessage()
		for _, region := range slices.Sorted(maps.Keys(p.GetShares())) {
			target := "-"
			if len(p.GetTarget()) > 0 {
				target = fmt.Sprintf("%.0f %%", 100*p.GetTarget()[region])
			}

			rows = append(rows, []string{
				p.GetPolicy(), region, fmt.Sprintf("%.0f %%", 100*p.GetShares()[region]),
				fmt.Sprintf("%.1f/s", p.GetDemand()[region]), when(p.GetMoved()), target, waiting,
			})
			waiting = ""
		}
	}

	for _, p := range status.GetUndivided() {
		rows = append(rows, []string{p.GetPolicy(), "all", "even", "-", "-", "-", p.GetWaitMessage()})
	}
	return rows
}

// noteDrains names the draining regions, whose nodes look like any others. The status is valid without that.
func (c *call) noteDrains(ctx context.Context) {
	list, _ := c.regions().ListRegions(ctx, &weirv1.ListRegionsRequest{})
	for _, region := range list.GetRegions() {
		if quota.RegionState(region.GetState()) == quota.RegionDraining {
			fmt.Fprintf(c.err, "note: region %s is draining, so it holds no shares\n", region.GetName())
		}
	}
}

// when writes a time, or a dash when there is none.
func when(t *timestamppb.Timestamp) string {
	if t == nil {
		return "-"
	}
	return t.AsTime().Local().Format(time.DateTime)
}
