package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirhq/weir/internal/app"
	"github.com/weirhq/weir/internal/app/dev"
	"github.com/weirhq/weir/migrations"
)

func (c *cli) servers() (commands []*cobra.Command) {
	for _, s := range []struct {
		use, short string
		server     interface {
			Register(flags *pflag.FlagSet)
			Run(ctx context.Context) error
		}
	}{
		{"regional", "Run a limiter node", &app.RegionalConfig{}},
		{"coordinator", "Run a coordinator", &app.CoordinatorConfig{}},
		{"dev", "Run a coordinator and three regions in this process, to try Weir", &dev.Config{Out: c.out}},
	} {
		cmd := c.local(s.use, s.short, s.server.Run)
		s.server.Register(cmd.Flags())
		commands = append(commands, cmd)
	}
	return commands
}

func (c *cli) migrate() *cobra.Command {
	var database app.Database
	cmd := c.local("migrate", "Bring the database's schema up to date", func(ctx context.Context) error {
		url, err := database.URL()
		if err != nil {
			return err
		}
		if url == "" {
			return exitError{misuse, errors.New("set the database URL with --postgres or WEIR_POSTGRES")}
		}
		return migrations.Up(ctx, url)
	})
	database.Register(cmd.Flags())
	return cmd
}
