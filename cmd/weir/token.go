package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

func (c *cli) tokenCommands() *cobra.Command {
	t := &weirv1.Token{}
	var expires time.Duration
	create := c.ask("create NAME", "Make a token and print its secret, which cannot be shown again", coordinatorURL, cobra.ExactArgs(1), func(ctx context.Context, c *call, args []string) error {
		t.Name = args[0]
		if expires != 0 {
			t.Expires = timestamppb.New(time.Now().Add(expires))
		}
		a, err := c.tokens().CreateToken(ctx, &weirv1.CreateTokenRequest{Token: t})
		if err != nil {
			return err
		}
		return c.print(a, []string{a.GetSecret()})
	})
	create.Flags().StringVar(&t.Role, "role", "viewer", "viewer reads, editor changes policies, admin makes tokens")
	create.Flags().DurationVar(&expires, "expires", 0, "end the token after this time")

	list := c.ask("list", "List the tokens", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		a, err := c.tokens().ListTokens(ctx, &weirv1.ListTokensRequest{})
		if err != nil {
			return err
		}
		rows := [][]string{{"NAME", "ROLE", "CREATED", "EXPIRES"}}
		for _, t := range a.GetTokens() {
			rows = append(rows, []string{t.GetName(), t.GetRole(), when(t.GetCreated()), when(t.GetExpires())})
		}
		return c.print(a, rows...)
	})

	revoke := c.ask("revoke NAME", "End a token", coordinatorURL, cobra.ExactArgs(1), func(ctx context.Context, c *call, args []string) error {
		_, err := c.tokens().RevokeToken(ctx, &weirv1.RevokeTokenRequest{Name: args[0]})
		return err
	})
	return group("token", "Manage API tokens", create, list, revoke)
}
