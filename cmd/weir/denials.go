package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/moment"
	"github.com/weirhq/weir/internal/gen/appv1/appv1connect"
	"github.com/weirhq/weir/internal/rpc/wire"
)

func (c *cli) denials() *cobra.Command {
	r, key := &weirv1.SearchDenialsRequest{}, &customerKey{}
	var since, until, by string
	cmd := c.ask("denials [NAME=VALUE...]", "Show who was denied, or would have been by a shadow policy, and when", coordinatorURL, cobra.ArbitraryArgs, func(ctx context.Context, c *call, args []string) error {
		span, err := readTimeRange(since, until)
		if err != nil {
			return err
		}
		r.Since = span.since
		r.Until = span.until

		if by != "" && by != "subject" && by != "minute" {
			return exitError{misuse, fmt.Errorf("--by: cannot be %q; write subject or minute", by)}
		}
		c.dropInherited(key, "name the key with --api-key to see only its denials")
		r.Attributes, err = c.readAttributes(ctx, key, args)
		if err != nil {
			return err
		}
		r.ByMinute = by == "minute" || (by == "" && len(r.GetAttributes()) > 0)
		a, err := appv1connect.NewDenialHistoryServiceClient(c.http, c.server).SearchDenials(ctx, r)
		if wire.IsUnimplemented(err) {
			return fmt.Errorf("%s is not a coordinator; name one with --server", c.server)
		} else if err != nil {
			return err
		}
		c.printWarnings(a.GetWarnings())
		return c.printWithKeyNames(ctx, a, denialTable{zone: span.zone, byMinute: r.GetByMinute()}.rows(a)...)
	})
	cmd.Long = cmd.Short + `.

A minute appears when it has ended. Select subjects by any attributes in a policy's key:

  customer=acme          the customer's denials, whatever the policy counts by
  --api-key HASH         the key's denials, and those of its customer
  ip=203.0.113.7         the address, and the networks around it
  ip=203.0.113.0/24      also the addresses within the network
  tenant=acme user=anna  the subjects that have both

--since and --until take these forms:

  a time before now      2h, 7d, 90 minutes ago
  a day                  today, yesterday, friday, 24 Dec, 2026-12-24
  a time of day          14:05, yesterday 2:05pm, 2026-12-24T14:05:00Z
  with a zone            14:05 UTC, yesterday 14:05 +05:30, friday 9am America/New_York

--until includes the minute or day that it names, and takes a missing date or zone from --since.
Times are read and shown in this machine's zone, or in the one that you name. JSON has UTC.`
	cmd.Example = `  weir denials --policy new-limit
  weir denials customer=acme --since "yesterday 14:00" --until 14:10
  weir denials ip=203.0.113.0/24 --by subject --since 2h`
	key.register(cmd)
	cmd.Flags().StringVar(&r.Policy, "policy", "", "only the denials of this policy")
	cmd.Flags().StringVar(&r.Reason, "reason", "", "only this reason: limit, missing-key, outage or block")
	cmd.Flags().StringVar(&since, "since", "", `first minute, such as 2h, "yesterday 14:05" or "2026-12-24 14:05 UTC" (default 24h before --until, or the whole history for a subject)`)
	cmd.Flags().StringVar(&until, "until", "", "last minute or day, written like --since (default now)")
	cmd.Flags().StringVar(&by, "by", "", "a row for each subject, or for each minute (default minute if a subject is given)")
	cmd.Flags().Int32Var(&r.Limit, "limit", 50, "most rows to show, up to 10000")
	return cmd
}

type denialTable struct {
	zone     *time.Location
	byMinute bool
}

func (t denialTable) minute(at time.Time) string { return at.In(t.zone).Format(moment.Layout) }

func (t denialTable) rows(a *weirv1.SearchDenialsResponse) [][]string {
	span := fmt.Sprintf("from %s to %s", t.minute(a.GetSince().AsTime()), t.minute(a.GetUntil().AsTime().Add(-time.Nanosecond)))
	if len(a.GetRows())+len(a.GetRemainders()) == 0 {
		return [][]string{{"no denials " + span + "; nodes report each minute when it ends"}}
	}
	rows := [][]string{{"SUBJECT", "CUSTOMER", "POLICY", "REASON", "DENIED", "FIRST", "LAST"}}
	if t.byMinute {
		rows = [][]string{{"MINUTE", "SUBJECT", "CUSTOMER", "POLICY", "REASON", "DENIED"}}
	}
	for _, r := range a.GetRows() {
		first, last := t.minute(r.GetMinute().AsTime()), t.minute(r.GetLastMinute().AsTime())
		row := []string{subjectCell(r.GetSubject()), cmp.Or(r.GetCustomer(), "-"), policyCell(r.GetPolicy(), r.GetShadow()), r.GetReason(), strconv.FormatInt(r.GetDenied(), 10)}
		if t.byMinute {
			rows = append(rows, append([]string{first}, row...))
		} else {
			rows = append(rows, append(row, first, last))
		}
	}
	if a.GetOmitted() > 0 {
		rows = append(rows, []string{fmt.Sprintf("and %d denied checks in further rows; raise --limit", a.GetOmitted())})
	}
	if len(a.GetRemainders()) > 0 {
		rows = append(rows, nil, []string{"Subjects that were too light to be listed, which can be anyone:"}, []string{"POLICY", "REASON", "DENIED", "FIRST", "LAST"})
	}
	for _, r := range a.GetRemainders() {
		rows = append(rows, []string{
			policyCell(r.GetPolicy(), r.GetShadow()), r.GetReason(), strconv.FormatInt(r.GetDenied(), 10), t.minute(r.GetMinute().AsTime()), t.minute(r.GetLastMinute().AsTime()),
		})
	}
	return append(rows, []string{"approximate counts " + span})
}

// subjectCell writes NAME=VALUE pairs so that they can be pasted as arguments.
func subjectCell(pairs []string) string {
	cells := make([]string, len(pairs))
	for i, pair := range pairs {
		cells[i] = quoteValue(pair)
		if name, value, named := strings.Cut(pair, "="); named {
			cells[i] = name + "=" + quoteValue(value)
		}
	}
	return cmp.Or(strings.Join(cells, " "), "(all requests)")
}

func policyCell(id string, shadow bool) string {
	if shadow {
		return id + " (shadow)"
	}
	return cmp.Or(id, "-")
}
