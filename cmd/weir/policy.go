package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

// revisionTimeout bounds a command that makes or tries a revision, whose work grows with the
// policies. It covers reading the files, and the minute that a coordinator may take to answer.
const revisionTimeout = 90 * time.Second

func (c *cli) policy() *cobra.Command {
	return group("policy", "Read and change the policies",
		c.policyApply(), c.policyDelete(), c.policyGet(), c.policyList(), c.policyDiff(), c.policyHistory(), c.policyRollback(), c.policyFill(),
		c.policyLint(), c.policyTest(), c.policyImport(),
		c.local("schema", "Print the JSON Schema of policy files, for editors", func(context.Context) error { return c.printJSON(quota.Schema()) }))
}

func (c *cli) policyApply() *cobra.Command {
	r := &weirv1.ApplyRequest{}
	var paths []string
	var expected int64
	cmd := c.askWithin(revisionTimeout, "apply", "Create or update the policies in files", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		if len(paths) > 0 || len(r.GetDelete()) == 0 {
			policies, err := c.readObjects(paths)
			if err != nil {
				return err
			}
			r.Policies = policies
		}
		if expected >= 0 {
			r.ExpectedRevision = &expected
		}
		a, err := c.policies().Apply(ctx, r)
		return c.printApplied(a, r.GetDryRun(), err)
	})
	fileFlag(cmd, &paths, "policy")
	cmd.Flags().BoolVar(&r.Replace, "replace", false, "remove every policy that the files do not list")
	cmd.Flags().StringSliceVar(&r.Delete, "delete", nil, "remove these policies")
	cmd.Flags().StringVarP(&r.Message, "message", "m", "", "reason for the change, shown in the history")
	cmd.Flags().Int64Var(&expected, "expected-revision", -1, "fail unless this is the newest revision")
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "show the changes without applying them")
	return cmd
}

func (c *cli) policyDelete() *cobra.Command {
	r := &weirv1.ApplyRequest{}
	var expected int64
	cmd := c.askWithin(revisionTimeout, "delete ID...", "Remove policies in a new revision", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) error {
		r.Delete = args
		if expected >= 0 {
			r.ExpectedRevision = &expected
		}

		a, err := c.policies().Apply(ctx, r)
		return c.printApplied(a, r.GetDryRun(), err)
	})

	cmd.Flags().StringVarP(&r.Message, "message", "m", "", "reason for the change, shown in the history")
	cmd.Flags().Int64Var(&expected, "expected-revision", -1, "fail unless this is the newest revision")
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "show the changes without applying them")
	return cmd
}

func (c *call) printApplied(a *weirv1.ApplyResponse, dryRun bool, err error) error {
	if err != nil {
		return err
	}
	for _, warning := range a.GetWarnings() {
		fmt.Fprintln(c.err, "warning:", warning)
	}
	switch {
	case len(a.GetChanges()) == 0:
		fmt.Fprintln(c.err, "nothing changes")
	case !dryRun && a.GetRefused():
		fmt.Fprintf(c.err, "revision %d is stored, but those nodes do not apply it\n", a.GetRevision().GetNumber())
	case !dryRun:
		fmt.Fprintf(c.err, "revision %d is in force\n", a.GetRevision().GetNumber())
	}
	return c.print(a, slices.Collect(slices.Chunk(a.GetChanges(), 1))...)
}

func (c *cli) policyGet() *cobra.Command {
	r := &weirv1.GetRequest{}
	cmd := c.ask("get [ID...]", "Print policies in the format that apply reads", coordinatorURL, cobra.ArbitraryArgs, func(ctx context.Context, c *call, args []string) error {
		a, policies, err := c.get(ctx, r)
		if err != nil {
			return err
		}
		if err := keepWhole(policies, a.GetPolicies()); err != nil {
			return err
		}
		if len(args) > 0 {
			keep := func(p quota.Policy) bool { return !slices.Contains(args, p.ID) }
			if policies = slices.DeleteFunc(policies, keep); len(policies) < len(args) {
				return fmt.Errorf("revision %d lacks at least one of %q; weir policy list shows the ids", a.GetRevision().GetNumber(), args)
			}
		}
		if c.output == "json" {
			return c.printJSON(map[string]any{"policies": policies})
		}
		return c.printDocument(policies)
	})
	cmd.Flags().Int64Var(&r.Revision, "revision", 0, "revision to read (default the newest)")
	return cmd
}

// keepWhole makes a policy print as it was received if this version would leave out one of its fields.
// A later coordinator can store an empty value that means nothing here.
func keepWhole(policies []quota.Policy, received []*structpb.Struct) error {
	printed, err := wire.JSON[[]*structpb.Struct](policies)
	if err != nil {
		return err
	}

	for i, object := range received {
		if proto.Equal(object, printed[i]) {
			continue
		}
		text, err := json.Marshal(object)
		if err != nil {
			return err
		}
		policies[i].Unreadable = &quota.Unreadable{JSON: text}
	}
	return nil
}

func (c *cli) printDocument(policies []quota.Policy) error {
	text, err := quota.Marshal(policies)
	if err == nil {
		_, err = c.data.Write(text)
	}
	return err
}

// get returns the policies of a revision exactly as they are stored.
func (c *call) get(ctx context.Context, r *weirv1.GetRequest) (*weirv1.GetResponse, []quota.Policy, error) {
	a, err := c.policies().Get(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	policies, err := wire.JSON[[]quota.Policy](a.GetPolicies())
	return a, policies, err
}

func (c *cli) policyList() *cobra.Command {
	return c.ask("list", "List the policies in force", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		a, err := c.policies().Get(ctx, &weirv1.GetRequest{})
		if err != nil {
			return err
		}
		rows := [][]string{{"POLICY", "MATCH", "KEY", "LIMIT"}}
		for _, s := range a.GetPolicies() {
			p := s.AsMap()
			match, _ := p["match"].(map[string]any)
			conditions := []string{inline(match)}
			exemptions, _ := p["except"].([]any)
			for _, e := range exemptions {
				exemption, _ := e.(map[string]any)
				conditions = append(conditions, inline(exemption))
			}
			key, _ := p["key"].([]any)
			row := []string{fmt.Sprint(p["id"]), strings.TrimSpace(strings.Join(conditions, " except ")), strings.Trim(fmt.Sprint(key), "[]")}
			for _, shown := range []string{"id", "match", "except", "key", "description"} {
				delete(p, shown)
			}
			rows = append(rows, append(row, inline(p)))
		}
		return c.print(a, rows...)
	})
}

func (c *cli) policyDiff() *cobra.Command {
	r := &weirv1.GetRequest{}
	var paths []string
	var replace bool
	cmd := c.askWithin(revisionTimeout, "diff", "Show what apply would change; exit code 1 if there are changes, 2 on errors", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		objects, err := c.readObjects(paths)
		if err != nil {
			return exitError{misuse, err}
		}
		after, err := wire.JSON[[]quota.Policy](objects)
		if err != nil {
			return exitError{misuse, err}
		}
		_, before, err := c.get(ctx, r)
		if err != nil {
			return exitError{misuse, wire.Plain(c.server, err)}
		}
		if !replace { // the others stay
			before = slices.DeleteFunc(before, func(p quota.Policy) bool {
				return !slices.ContainsFunc(after, func(q quota.Policy) bool { return p.ID == q.ID })
			})
		}
		changes := quota.Diff(before, after)
		var warnings []string
		if len(changes) > 0 && r.GetRevision() == 0 {
			warnings = c.previewApply(ctx, objects, replace)
		}
		c.printWarnings(warnings)
		if err := c.print(&weirv1.ApplyResponse{Changes: changes, Warnings: warnings}, slices.Collect(slices.Chunk(changes, 1))...); err != nil || len(changes) == 0 {
			return err
		}
		return exitError{code: failed}
	})
	fileFlag(cmd, &paths, "policy")
	cmd.Flags().BoolVar(&replace, "replace", false, "count policies that the files do not list as removed")
	cmd.Flags().Int64Var(&r.Revision, "revision", 0, "revision to compare with (default the newest)")
	return cmd
}

// previewApply returns what apply would warn of, or why it would fail. The diff is valid either way.
func (c *call) previewApply(ctx context.Context, objects []*structpb.Struct, replace bool) []string {
	trial, err := c.policies().Apply(ctx, &weirv1.ApplyRequest{Policies: objects, Replace: replace, DryRun: true})
	switch {
	case wire.IsInvalid(err):
		return []string{"apply would fail: " + wire.Message(err)}
	case err != nil:
		return []string{"the effect on overrides, usage and credits was not checked: " + wire.Message(err)}
	}
	return trial.GetWarnings()
}

func (c *cli) policyHistory() *cobra.Command {
	r := &weirv1.HistoryRequest{}
	cmd := c.ask("history", "List revisions, newest first", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		a, err := c.policies().History(ctx, r)
		if err != nil {
			return err
		}
		rows := [][]string{{"REVISION", "TIME", "AUTHOR", "MESSAGE"}}
		for _, v := range a.GetRevisions() {
			rows = append(rows, []string{strconv.FormatInt(v.GetNumber(), 10), when(v.GetTime()), v.GetAuthor(), v.GetMessage()})
		}
		return c.print(a, rows...)
	})
	cmd.Flags().Int64Var(&r.Before, "before", 0, "list only revisions before this one")
	cmd.Flags().Int32Var(&r.Limit, "limit", 20, "maximum number of revisions")
	return cmd
}

func (c *cli) policyRollback() *cobra.Command {
	r := &weirv1.RollbackRequest{}
	var expected int64
	cmd := c.askWithin(revisionTimeout, "rollback REVISION", "Restore an earlier revision as a new one", coordinatorURL, cobra.ExactArgs(1), func(ctx context.Context, c *call, args []string) (err error) {
		if r.Revision, err = strconv.ParseInt(args[0], 10, 64); err != nil {
			return exitError{misuse, fmt.Errorf("%q is not a revision number; weir policy history lists them", args[0])}
		}
		if expected >= 0 {
			r.ExpectedRevision = &expected
		}
		a, err := c.strictPolicies().Rollback(ctx, r)
		return c.printApplied(a, r.GetDryRun(), err)
	})
	cmd.Flags().BoolVar(&r.Fill, "fill", false, "also fill, for all subjects, the token buckets that the rollback raises")
	mark(cmd.Flag("fill"), commandLineOnly) // WEIR_FILL is meant for one subject's override
	cmd.Flags().Int64Var(&expected, "expected-revision", -1, "fail unless this is the newest revision")
	cmd.Flags().StringVarP(&r.Message, "message", "m", "", "reason for the change, shown in the history")
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "show the changes without applying them")
	return cmd
}

func (c *cli) policyFill() *cobra.Command {
	r := &weirv1.ApplyRequest{}
	cmd := c.ask("fill ID...", "Reset rate limits for all their subjects", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) error {
		r.Fill = args
		a, err := c.strictPolicies().Apply(ctx, r)
		return c.printApplied(a, r.GetDryRun(), err)
	})
	cmd.Flags().StringVarP(&r.Message, "message", "m", "", "reason for the change, shown in the history")
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "show the changes without applying them")
	return cmd
}

// strictPolicies sends JSON, in which an older coordinator refuses a field that it would ignore in the binary encoding.
func (c *call) strictPolicies() weirv1connect.PolicyServiceClient {
	return weirv1connect.NewPolicyServiceClient(c.http, c.server, wire.WithJSON())
}
