package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/decimal"
	"github.com/weirhq/weir/internal/base/paging"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

func (c *cli) audit() *cobra.Command {
	r := &weirv1.ListAuditEntriesRequest{}
	key := &customerKey{}
	var since time.Duration
	cmd := c.ask("audit [SUBJECT [VALUE...]]", "Show who changed what, newest first", coordinatorURL, cobra.ArbitraryArgs, func(ctx context.Context, c *call, args []string) error {
		if len(args) == 0 {
			c.dropInherited(key, "no policy is named")
		}
		switch {
		case r.GetLimit() < 1 || r.GetLimit() > paging.Max:
			return exitError{misuse, errors.New("--limit: use 1 to 1000, and --before for further pages")}
		case key.apiKey != "" && len(args) == 0:
			return exitError{misuse, errors.New("--api-key: also name the policy")}
		case since < 0:
			return exitError{misuse, errors.New("--since: must be positive, for example 7d")}
		case since > 0:
			r.Since = timestamppb.New(time.Now().Add(-since))
		}
		if len(args) > 0 {
			values, err := c.readKeyToSearch(ctx, key, args)
			if err != nil {
				return err
			}
			if args[0] == directory.KeyAttribute && len(values) == 1 { // the entries of a block
				values = []string{c.storedKeyDigest(ctx, values[0])}
			}
			r.Subject, r.Key = args[0], values
		}
		page, err := weirv1connect.NewAuditServiceClient(c.http, c.server).ListAuditEntries(ctx, r)
		if err != nil {
			return err
		}
		rows := [][]string{{"TIME", "ACTOR", "KIND", "ACTION", "SUBJECT", "CHANGE", "MESSAGE"}}
		for _, e := range page.GetEntries() {
			subject := strings.TrimSuffix(e.GetSubject()+" "+keyCell(e.GetKey()), " ")
			rows = append(rows, []string{
				when(e.GetTime()), cmp.Or(e.GetActor(), "-"), e.GetKind(), e.GetAction(),
				subject, auditChange(e.GetBefore(), e.GetAfter()), e.GetMessage(),
			})
			r.Before = e.GetNumber()
		}
		if err := c.printWithKeyNames(ctx, page, rows...); err != nil || !page.GetMore() {
			return err
		}
		fmt.Fprintf(c.err, "There are older entries; continue with --before %d\n", r.GetBefore())
		return nil
	})
	cmd.Long = "Show who changed what, newest first.\n\nSUBJECT is a policy id, a customer's id or name, NAME=VALUE, a digest, a token name or a block's attribute. The VALUEs are one customer's key.\n\nNAME=VALUE finds the value under any attribute's name."
	cmd.Example = "  weir audit --since 7d --kind override,reset\n  weir audit api-free ak_1"
	cmd.Flags().StringSliceVar(&r.Kinds, "kind", nil, "only these kinds: "+strings.Join(policystore.AuditKinds(), ", "))
	key.register(cmd)
	cmd.Flags().StringVar(&r.Actor, "actor", "", "only changes made with the token of this name, or anonymous for those without a token")
	cmd.Flags().Var(quota.DurationFlag(&since, 0), "since", "only changes within this time, for example 7d")
	cmd.Flags().Int32Var(&r.Limit, "limit", 50, "entries to show, at most 1000")
	cmd.Flags().Int64Var(&r.Before, "before", 0, "only entries before this number, to continue a listing")
	return cmd
}

// auditChange lists the fields that differ, or all fields of something that was created or deleted.
func auditChange(before, after *structpb.Struct) string {
	was, is := auditFields(before), auditFields(after)
	all := maps.Clone(was)
	maps.Copy(all, is)
	var changes []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if before == nil || after == nil {
			changes = append(changes, name+"="+all[name])
		} else if was[name] != is[name] {
			changes = append(changes, fmt.Sprintf("%s %s -> %s", name, cmp.Or(was[name], "none"), cmp.Or(is[name], "none")))
		}
	}
	return cmp.Or(strings.Join(changes, ", "), "-")
}

// auditFields flattens an object to text by dotted name.
func auditFields(object *structpb.Struct) map[string]string {
	fields := map[string]string{}
	for name, value := range object.GetFields() {
		switch v := value.GetKind().(type) {
		case *structpb.Value_StructValue:
			for inner, text := range auditFields(v.StructValue) {
				fields[name+"."+inner] = text
			}
		case *structpb.Value_StringValue:
			fields[name] = cmp.Or(v.StringValue, `""`)
		default:
			fields[name] = flowYAML(value)
		}
	}
	return fields
}

// plainWord matches text that needs no quotes inside a YAML list or mapping.
var plainWord = regexp.MustCompile(`^[\w/][\w/.@*-]*$`)

// flowYAML writes a value on one line, as a policy file would.
func flowYAML(value *structpb.Value) string {
	var items []string
	switch v := value.GetKind().(type) {
	case *structpb.Value_ListValue:
		for _, item := range v.ListValue.GetValues() {
			items = append(items, flowYAML(item))
		}
		return "[" + strings.Join(items, ", ") + "]"
	case *structpb.Value_StructValue:
		fields := v.StructValue.GetFields()
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			items = append(items, flowYAML(structpb.NewStringValue(name))+": "+flowYAML(fields[name]))
		}
		return "{" + strings.Join(items, ", ") + "}"
	case *structpb.Value_StringValue:
		if plainWord.MatchString(v.StringValue) {
			return v.StringValue
		}
		return strconv.Quote(v.StringValue)
	case *structpb.Value_NumberValue:
		return decimal.Readable(v.NumberValue)
	case *structpb.Value_BoolValue:
		return strconv.FormatBool(v.BoolValue)
	}
	return "null"
}
