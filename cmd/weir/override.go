package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/structpb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/decimal"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/base/paging"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

func (c *cli) override() *cobra.Command {
	return group("override", "Set different limits for single keys", c.overrideSet(), c.overrideList(), c.overrideDelete())
}

func (c *cli) overrideSet() *cobra.Command {
	o := &weirv1.Override{}
	var numbers map[string]string
	var end overrideEnd
	key := &customerKey{}
	var fill bool
	cmd := c.ask("set POLICY [NAME=]VALUE...", "Override a policy's numbers for the key with these values", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) (err error) {
		if o.Numbers, err = object(numbers); err != nil {
			return err
		}
		request := &weirv1.SetOverrideRequest{Override: o, Fill: fill}
		if err := end.addTo(request); err != nil {
			return exitError{misuse, err}
		}
		// A stored override answers to its digest, although Weir may not know the value.
		byDigest := slices.ContainsFunc(args[1:], func(arg string) bool { return strings.Contains(arg, keyhash.Prefix) })
		name, err := c.readKey(ctx, key, &weirv1.ResolveNameRequest{Policy: args[0], Arguments: args[1:], Partial: byDigest})
		if err != nil {
			return err
		}
		o.Policy, o.Key = args[0], name.GetKey()

		p, vocabulary, err := c.policyByID(ctx, o.GetPolicy())
		if err != nil {
			return err
		}
		if fill && p.Algorithm == quota.Quota {
			return exitError{misuse, errors.New("--fill: a higher quota applies at once; remove the flag, or waive the usage with weir reset --policy " + p.ID)}
		}

		set, err := c.policies().SetOverride(ctx, request)
		if err != nil {
			return err
		}
		o.Expires = cmp.Or(set.GetExpires(), o.GetExpires())
		c.noteUnhashedKey(name.GetAttributes())
		c.printWarnings(set.GetWarnings())

		text := "set override " + overrideText(o, shownKey(p, vocabulary, o.GetKey()))
		if fill {
			text += ", and filled the limit"
		}
		return c.print(set, []string{text})
	})
	cmd.Long = cmd.Short + `.

A quota's limit counts for the whole period, so a higher one erases overage that has accrued.
If checks pass under one limit, and then a limit below the usage applies, as when a raise
expires within the period, the bill is marked for review. A grant marks no bill.`
	cmd.Example = `  WEIR_API_KEY=sk_live_123 weir override set api-free --numbers limit=1000/min,burst=200 --expires 1d --fill
  weir override set business customer=acme --numbers limit=5000000 --expires period-end`
	cmd.Flags().StringToStringVarP(&numbers, "numbers", "n", nil, "numbers that replace the policy's")
	end.register(cmd.Flags())
	cmd.Flags().StringVarP(&o.Message, "message", "m", "", "reason, for the audit log")
	key.register(cmd)
	cmd.Flags().BoolVar(&fill, "fill", false, "also fill the limit, so that a customer who has used it up passes at once")
	return cmd
}

// overrideText describes an override in one line. key is its key without secrets.
func overrideText(o *weirv1.Override, key []string) string {
	text := fmt.Sprintf("%s [%s]: %s", o.GetPolicy(), keyCell(key), inline(o.GetNumbers().AsMap()))
	if o.GetExpires() != nil {
		text += " until " + when(o.GetExpires())
	}
	return text
}

// shownKey returns a key as lists show it: with the policy's networks, and digests for secrets.
func shownKey(p *quota.Policy, vocabulary wire.Vocabulary, key []string) []string {
	shown := p.CountedKey(key)
	for i, value := range shown[:min(len(shown), len(p.Key))] {
		if vocabulary.Secret(p.Key[i]) && value != "" && !quota.IsDigest(value) {
			shown[i] = keyhash.Digest(value)
		}
	}
	return shown
}

// policyByID returns a policy in force, and the vocabulary of all of them.
func (c *call) policyByID(ctx context.Context, id string) (*quota.Policy, wire.Vocabulary, error) {
	_, policies, err := c.get(ctx, &weirv1.GetRequest{})
	if err != nil {
		return nil, wire.Vocabulary{}, err
	}
	i := slices.IndexFunc(policies, func(p quota.Policy) bool { return p.ID == id })
	if i < 0 {
		return nil, wire.Vocabulary{}, fmt.Errorf("there is no policy %q; weir policy list shows the ids", id)
	}
	return &policies[i], wire.NewVocabulary(policies), nil
}

func (c *cli) overrideDelete() *cobra.Command {
	key := &customerKey{}
	r := &weirv1.SetOverrideRequest{}
	cmd := c.ask("delete POLICY [NAME=]VALUE...", "Remove a key's overrides, so that the policy's numbers apply again", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) error {
		if !slices.Contains([]string{"", "standing", "temporary"}, r.GetRemove()) {
			return exitError{misuse, errors.New("--only: must be standing or temporary; omit it to remove both")}
		}
		remove := func(values []string) error {
			r.Override = &weirv1.Override{Policy: args[0], Key: values}
			removed, err := c.policies().SetOverride(ctx, r)
			c.printWarnings(removed.GetWarnings())
			return err
		}
		name, err := c.readKey(ctx, key, &weirv1.ResolveNameRequest{Policy: args[0], Arguments: args[1:], Partial: true})
		if err == nil && len(name.GetKey()) < len(name.GetAttributes()) {
			return errGapInKey(args[0])
		} else if err == nil {
			err = remove(name.GetKey())
		}
		// The stored key may be from an earlier policy, or hold NAME=VALUE as its text.
		if err != nil && key.apiKey == "" && !slices.Equal(name.GetKey(), args[1:]) && remove(args[1:]) == nil {
			return nil
		}
		return err
	})
	cmd.Flags().StringVar(&r.Remove, "only", "", "remove only the standing or the temporary override (default both)")
	key.register(cmd)
	return cmd
}

func (c *cli) overrideList() *cobra.Command {
	r := &weirv1.ListOverridesRequest{}
	key := &customerKey{}
	var limit uint32
	var after []string
	cmd := c.ask("list [POLICY [[NAME=]VALUE...]]", "List the overrides in force, optionally of one policy and its leading key values", coordinatorURL, cobra.ArbitraryArgs, func(ctx context.Context, c *call, args []string) error {
		if err := c.selectOverrides(ctx, r, key, args); err != nil {
			return err
		}
		if len(after) > 0 {
			r.After = &weirv1.Override{Policy: after[0], Key: after[1:]}
		}
		all, err := c.listOverrides(ctx, r, cmp.Or(int(limit), math.MaxInt))
		if err != nil {
			return err
		}
		rows, err := c.overrideRows(ctx, all.GetOverrides())
		if err != nil {
			return err
		}
		if all.GetMore() {
			fmt.Fprintln(c.err, "more overrides match; continue with --after POLICY,VALUE... of the last row")
		}
		return c.print(all, rows...)
	})
	cmd.Flags().StringVar(&r.Search, "search", "", "list only overrides whose key value or customer's name contains this text, or whose key value has this digest")
	key.register(cmd)
	cmd.Flags().Uint32Var(&limit, "limit", 0, "list at most this many (default all)")
	cmd.Flags().StringSliceVar(&after, "after", nil, "continue after this override, given as POLICY,VALUE...")
	cmd.MarkFlagsMutuallyExclusive("search", "api-key")
	return cmd
}

// overrideRows has the column STATUS only if some override is not in force.
func (c *call) overrideRows(ctx context.Context, overrides []*weirv1.Override) ([][]string, error) {
	_, policies, err := c.get(ctx, &weirv1.GetRequest{})
	if err != nil {
		return nil, err
	}

	rows := [][]string{{"POLICY", "KEY", "NUMBERS", "EXPIRES", "AUTHOR", "MESSAGE", "STATUS"}}
	allInForce := true
	for _, o := range overrides {
		layers, err := layersOf(o)
		if err != nil {
			return nil, err
		}

		shown := keyCell(o.GetCustomer())
		for _, status := range quota.OverrideStatuses(quota.Set{Policies: policies}.Policy(o.GetPolicy()), layers) {
			rows = append(rows, []string{
				o.GetPolicy(), shown, inline(o.GetNumbers().AsMap()), when(o.GetExpires()), cmp.Or(o.GetAuthor(), "-"), cmp.Or(o.GetMessage(), "-"),
				strings.TrimSuffix(status.State+": "+status.Reason, ": "),
			})
			allInForce = allInForce && status.State == quota.OverrideInForce
			o = o.GetStanding()
		}
	}

	if allInForce {
		for i, row := range rows {
			rows[i] = row[:len(row)-1]
		}
	}
	return rows, nil
}

// layersOf reads the key and numbers of an override and of its standing one. It returns nil for nil.
func layersOf(m *weirv1.Override) (o *quota.Override, err error) {
	if m == nil {
		return nil, nil
	}

	numbers, err := wire.JSON[quota.Numbers](m.GetNumbers())
	if err != nil {
		return nil, err
	}
	standing, err := layersOf(m.GetStanding())
	return &quota.Override{Policy: m.GetPolicy(), Key: m.GetKey(), Numbers: &numbers, Standing: standing}, err
}

// selectOverrides sets the filters for the arguments [POLICY [VALUE...]] and --api-key.
func (c *call) selectOverrides(ctx context.Context, r *weirv1.ListOverridesRequest, key *customerKey, args []string) (err error) {
	if len(args) > 0 {
		r.Policy = args[0]
		if r.Key, err = c.readKeyToSearch(ctx, key, args); err == nil || key.apiKey == "" {
			return err
		}
		r.Key = args[1:] // the API key is not the next value of the key
	}
	r.Search = cmp.Or(key.value(), r.GetSearch())
	return nil
}

// listOverrides reads pages up to a number of overrides.
func (c *call) listOverrides(ctx context.Context, r *weirv1.ListOverridesRequest, limit int) (*weirv1.ListOverridesResponse, error) {
	all := &weirv1.ListOverridesResponse{}
	for len(all.GetOverrides()) < limit {
		r.Limit = int32(min(paging.Max, limit-len(all.GetOverrides())))
		page, err := c.policies().ListOverrides(ctx, r)
		if err != nil || len(page.GetOverrides()) == 0 {
			return all, err
		}
		all.Overrides, all.More = append(all.Overrides, page.GetOverrides()...), page.GetMore()
		if !all.GetMore() {
			break
		}
		r.After = all.Overrides[len(all.Overrides)-1]
	}
	return all, nil
}

// threeDecimals is sent as text, so that the coordinator can see whether 10.000 is ambiguous.
var threeDecimals = regexp.MustCompile(`\.\d{3}$`)

// object makes the JSON object that capacity=20,window=60s stands for.
func object(fields map[string]string) (*structpb.Struct, error) {
	if len(fields) == 0 {
		return nil, exitError{misuse, errors.New("--numbers is missing; give the new limit, for example --numbers limit=1000/min,burst=200")}
	}
	values := map[string]any{}
	for name, text := range fields {
		var v any
		if json.Unmarshal([]byte(text), &v) != nil || threeDecimals.MatchString(text) {
			v = text
		}
		values[name] = v
	}
	return structpb.NewStruct(values)
}

// inline is the inverse of object, except that it rounds.
func inline(object map[string]any) string {
	var fields []string
	for name, v := range object {
		if f, ok := v.(float64); ok {
			v = decimal.Short(f)
		}
		fields = append(fields, fmt.Sprintf("%s=%v", name, v))
	}
	slices.Sort(fields)
	return strings.Join(fields, ",")
}
