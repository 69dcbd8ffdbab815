package main

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

func (c *cli) top() *cobra.Command {
	r := &weirv1.TopRequest{}
	cmd := c.ask("top", "Name the keys of a node with the most checks, and the most denials", nodeURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		a, err := c.limiter().Top(ctx, r)
		if err != nil {
			return err
		}
		var rows [][]string
		for _, list := range []struct {
			name string
			keys []*weirv1.HotKey
		}{{"CHECKS", a.GetRequests()}, {"DENIED", a.GetDenials()}} {
			rows = append(rows, []string{list.name, "KEY"})
			for _, k := range list.keys[:min(20, len(list.keys))] {
				rows = append(rows, []string{strconv.FormatInt(k.GetCount(), 10), k.GetKey()})
			}
		}
		return c.print(a, rows...)
	})
	cmd.Flags().Int32Var(&r.Seconds, "seconds", 5, "how long to count, 1 to 10")
	return cmd
}
