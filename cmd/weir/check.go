package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

func (c *cli) decide(use, short string, look bool) *cobra.Command {
	r := &weirv1.CheckRequest{Look: look, Cost: new(int64)}
	cmd := c.ask(use, short, nodeURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) (err error) {
		if r.Attributes, err = pairs(args); err != nil {
			return err
		}
		a, err := c.limiter().Check(ctx, r)
		if err != nil {
			return err
		}
		rows := [][]string{{verdict(a.GetAllowed(), a.GetRetryAfterMs())}}
		for _, d := range a.GetDecisions() {
			rows = append(rows, []string{
				d.GetPolicy(), verdict(d.GetAllowed(), d.GetRetryAfterMs()),
				fmt.Sprintf("%d of %d left", d.GetRemaining(), d.GetLimit()), "source: " + d.GetSource(),
			})
			for _, note := range d.GetNotes() {
				rows = append(rows, []string{"  " + note})
			}
		}
		if len(a.GetDecisions()) == 0 {
			rows = append(rows, []string{"no policy matches these attributes"})
		}
		if look {
			rows = append(rows, []string{fmt.Sprintf("by revision %d of the policies", a.GetRevision())})
		}
		if err := c.print(a, rows...); err != nil || a.GetAllowed() || look {
			return err
		}
		return exitError{code: denied}
	})
	cmd.Flags().Int64Var(r.Cost, "cost", 1, "cost of the request")
	return cmd
}

func verdict(allowed bool, wait int64) string {
	switch {
	case allowed:
		return "allowed"
	case wait == 0: // no wait helps
		return "denied"
	default:
		return "denied, retry in " + (time.Duration(wait) * time.Millisecond).String()
	}
}

// pairs reads arguments like plan=free.
func pairs(args []string) (map[string]string, error) {
	m := map[string]string{}
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if !ok || name == "" {
			return nil, exitError{misuse, fmt.Errorf("%q is no attribute; write it like plan=free", arg)}
		}
		m[name] = value
	}
	return m, nil
}

// customerCommands are the commands that act on one customer's limits.
func (c *cli) customerCommands() []*cobra.Command {
	return []*cobra.Command{
		c.decide("check NAME=VALUE...", "Charge a request and say whether it may go on; exit code 3 if not", false),
		c.decide("explain NAME=VALUE...", "Say why a request passes or not, and charge nothing", true),
	}
}
