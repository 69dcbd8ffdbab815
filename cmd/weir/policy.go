package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/weirhq/weir/gateway"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc"
	"github.com/weirhq/weir/quota"
)

func (c *cli) policy() *cobra.Command {
	return group("policy", "Read and change the policies",
		c.policyApply(), c.policyGet(), c.policyList(), c.policyDiff(), c.policyHistory(), c.policyRollback(), c.policyLint(), c.policyImport(),
		c.local("schema", "Print the JSON Schema of documents, for editors", func(context.Context) error { return c.printJSON(quota.Schema()) }))
}

func (c *cli) policyApply() *cobra.Command {
	r := &weirv1.ApplyRequest{}
	var file string
	var expected int64
	cmd := c.ask("apply", "Put a document into force", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		if file != "" || len(r.GetDelete()) == 0 {
			policies, err := c.document(file)
			if err != nil {
				return err
			}
			if r.Policies, err = rpc.JSON[[]*structpb.Struct](policies); err != nil {
				return err
			}
		}
		if expected >= 0 {
			r.ExpectedRevision = &expected
		}
		a, err := c.policies().Apply(ctx, r)
		return c.printApplied(a, r.GetDryRun(), err)
	})
	cmd.Flags().StringVarP(&file, "file", "f", "", "document, or - for stdin")
	cmd.Flags().BoolVar(&r.Replace, "replace", false, "remove every policy that the document does not list")
	cmd.Flags().StringSliceVar(&r.Delete, "delete", nil, "remove these policies")
	cmd.Flags().StringVarP(&r.Message, "message", "m", "", "why")
	cmd.Flags().Int64Var(&expected, "expected-revision", -1, "fail unless this is the newest revision")
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "only say what would change")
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
	case !dryRun:
		fmt.Fprintf(c.err, "revision %d is in force\n", a.GetRevision().GetNumber())
	}
	return c.print(a, slices.Collect(slices.Chunk(a.GetChanges(), 1))...)
}

func (c *cli) policyGet() *cobra.Command {
	r := &weirv1.GetRequest{}
	cmd := c.ask("get [ID...]", "Print policies as a document that apply takes", coordinatorURL, cobra.ArbitraryArgs, func(ctx context.Context, c *call, args []string) error {
		a, policies, err := c.get(ctx, r)
		if err != nil {
			return err
		}
		if len(args) > 0 {
			keep := func(p quota.Policy) bool { return !slices.Contains(args, p.ID) }
			if policies = slices.DeleteFunc(policies, keep); len(policies) < len(args) {
				return fmt.Errorf("revision %d does not have all of %q; weir policy list shows what there is", a.GetRevision().GetNumber(), args)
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

func (c *cli) printDocument(policies []quota.Policy) error {
	text, err := quota.Marshal(policies)
	if err == nil {
		_, err = c.out.Write(text)
	}
	return err
}

// get returns the policies of a revision.
func (c *call) get(ctx context.Context, r *weirv1.GetRequest) (*weirv1.GetResponse, []quota.Policy, error) {
	a, err := c.policies().Get(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	objects := make([]map[string]any, len(a.GetPolicies()))
	for i, p := range a.GetPolicies() {
		objects[i] = p.AsMap()
	}
	policies, err := quota.Decode(objects)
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
			row := []string{fmt.Sprint(p["id"]), inline(match), strings.Trim(fmt.Sprint(p["key"]), "[]")}
			for _, shown := range []string{"id", "match", "key"} {
				delete(p, shown)
			}
			rows = append(rows, append(row, inline(p)))
		}
		return c.print(a, rows...)
	})
}

func (c *cli) policyDiff() *cobra.Command {
	r := &weirv1.GetRequest{}
	var file string
	var replace bool
	cmd := c.ask("diff", "Say what apply would change; exit code 1 if anything, 2 if it failed", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		after, err := c.document(file)
		if err != nil {
			return exitError{misuse, err}
		}
		_, before, err := c.get(ctx, r)
		if err != nil {
			return exitError{misuse, rpc.Plain(c.server, err)}
		}
		if !replace { // the others stay
			before = slices.DeleteFunc(before, func(p quota.Policy) bool {
				return !slices.ContainsFunc(after, func(q quota.Policy) bool { return p.ID == q.ID })
			})
		}
		changes := quota.Diff(before, after)
		if err := c.print(&weirv1.ApplyResponse{Changes: changes}, slices.Collect(slices.Chunk(changes, 1))...); err != nil || len(changes) == 0 {
			return err
		}
		return exitError{code: failed}
	})
	cmd.Flags().StringVarP(&file, "file", "f", "", "document, or - for stdin")
	cmd.Flags().BoolVar(&replace, "replace", false, "count policies that the document does not list as removed")
	cmd.Flags().Int64Var(&r.Revision, "revision", 0, "revision to compare with (default the newest)")
	return cmd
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
	cmd.Flags().Int32Var(&r.Limit, "limit", 20, "how many")
	return cmd
}

func (c *cli) policyRollback() *cobra.Command {
	r := &weirv1.RollbackRequest{}
	cmd := c.ask("rollback REVISION", "Make a new revision equal to an earlier one", coordinatorURL, cobra.ExactArgs(1), func(ctx context.Context, c *call, args []string) (err error) {
		if r.Revision, err = strconv.ParseInt(args[0], 10, 64); err != nil {
			return exitError{misuse, fmt.Errorf("%q is no revision; weir policy history lists them", args[0])}
		}
		a, err := c.policies().Rollback(ctx, r)
		return c.printApplied(a, r.GetDryRun(), err)
	})
	cmd.Flags().StringVarP(&r.Message, "message", "m", "", "why")
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "only say what would change")
	return cmd
}

func (c *cli) policyLint() *cobra.Command {
	var file string
	cmd := c.local("lint", "Say what is wrong with a document, or may surprise; needs no server", func(context.Context) error {
		policies, err := c.document(file)
		for _, note := range quota.Lint(policies) {
			fmt.Fprintln(c.out, note)
		}
		return err
	})
	cmd.Flags().StringVarP(&file, "file", "f", "", "document, or - for stdin")
	return cmd
}

func (c *cli) policyImport() *cobra.Command {
	var file string
	cmd := c.local("import-envoy", "Turn a configuration of envoyproxy/ratelimit into a document; needs no server", func(context.Context) error {
		text, err := c.read(file)
		if err != nil {
			return err
		}
		policies, notes, err := gateway.Import(text)
		if err != nil {
			return err
		}
		for _, note := range notes {
			fmt.Fprintln(c.err, note)
		}
		return c.printDocument(policies)
	})
	cmd.Flags().StringVarP(&file, "file", "f", "", "configuration, or - for stdin")
	return cmd
}

// read reads a file, or stdin.
func (c *cli) read(file string) ([]byte, error) {
	switch file {
	case "":
		return nil, exitError{misuse, errors.New("name a document with -f FILE, or - to read it from stdin")}
	case "-":
		return io.ReadAll(c.in)
	}
	return os.ReadFile(file) //nolint:gosec // the user names the file
}

// document reads policies.
func (c *cli) document(file string) ([]quota.Policy, error) {
	text, err := c.read(file)
	if err != nil {
		return nil, err
	}
	policies, err := quota.Parse(text)
	if err != nil {
		// As compilers write it, so that editors find the place.
		return nil, errors.New(file + ":" + strings.ReplaceAll(err.Error(), "\n", "\n"+file+":"))
	}
	return policies, nil
}
