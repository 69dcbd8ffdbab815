package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirhq/weir/internal/app"
)

func (c *cli) health() *cobra.Command {
	var config app.HealthConfig
	cmd := c.local("health", "Ask the server on this machine whether it is ready", func(ctx context.Context) error {
		state, err := config.Check(ctx)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(c.out, state)
		return err
	})
	cmd.Long = `Ask the server on this machine whether it is ready, and exit with 0 or 1.

This is the health check for a container. It needs no token, detects TLS, and does not
verify the server's certificate. It reads the same variables as the server, such as
WEIR_LISTEN, but cannot see the server's flags: repeat those that are listed below.

For weir proxy, and for a node with WEIR_APP, it asks --admin-listen, which stays ready
while Redis or PostgreSQL is down. To ask that node instead, give its --listen.
A new weir serve counts as ready while it only lacks its first policies.`
	config.Register(cmd.Flags())
	return cmd
}
