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
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/quota"
)

// overrideDelay is the time within which a change reaches all nodes.
const overrideDelay = 2 * time.Second

func (c *cli) override() *cobra.Command {
	return group("override", "Set different limits for single keys", c.overrideSet(), c.overrideList(), c.overrideDelete())
}

func (c *cli) overrideSet() *cobra.Command {
	o := &weirv1.Override{}
	var numbers map[string]string
	var expires time.Duration
	var apiKey, node string
	var fill bool
	cmd := c.ask("set POLICY VALUE...", "Override a policy's numbers for the key with these values", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) (err error) {
		if o.Numbers, err = object(numbers); err != nil {
			return err
		}
		if node != "" && !fill {
			return exitError{misuse, errors.New("--node is only used by --fill; add that, or remove --node")}
		}
		o.Policy = args[0]
		if o.Key, err = c.overrideKey(ctx, args, apiKey); err != nil {
			return err
		}
		var p quota.Policy
		if fill {
			if p, err = c.policyByID(ctx, o.GetPolicy()); err != nil {
				return err
			}
			if p.Algorithm == quota.Quota {
				return exitError{misuse, errors.New("--fill: a higher quota applies at once; remove the flag, or waive the usage with weir reset --policy " + p.ID)}
			}
		}
		if expires != 0 {
			o.Expires = timestamppb.New(time.Now().Add(expires))
		}
		set, err := c.policies().SetOverride(ctx, &weirv1.SetOverrideRequest{Override: o})
		if err != nil {
			return err
		}
		c.hintAtKey(ctx, o)
		c.printWarnings(set.GetWarnings())
		if !fill {
			return nil
		}
		if err := c.fill(ctx, node, &p, o.GetKey()); err != nil {
			return fmt.Errorf("the override is set, but the limit was not filled: %s; repeat with --node URL", err.Error())
		}
		return nil
	})
	cmd.Example = "  weir override set api-free --api-key sk_live_123 --numbers limit=1000/min,burst=200 --expires 1d --fill"
	cmd.Flags().StringToStringVarP(&numbers, "numbers", "n", nil, "numbers that replace the policy's")
	cmd.Flags().Var(quota.DurationFlag(&expires, 0), "expires", "make the override temporary; a standing one returns after this time")
	cmd.Flags().StringVarP(&o.Message, "message", "m", "", "reason, for the audit log")
	cmd.Flags().StringVar(&apiKey, "api-key", "", apiKeyHelp)
	cmd.Flags().BoolVar(&fill, "fill", false, "also fill the limit, so that a customer who has used it up passes at once")
	cmd.Flags().StringVar(&node, "node", "", "URL of the node that --fill calls (default a live node from weir status)")
	return cmd
}

// hintAtKey points out key values that probably name no customer. The override is already
// stored, so a failure to read its policy does not fail the command.
func (c *call) hintAtKey(ctx context.Context, o *weirv1.Override) {
	if p, err := c.policyByID(ctx, o.GetPolicy()); err == nil {
		attributes := keyAttributes(&p, o.GetKey())
		c.warnOfDigests(attributes)
		c.noteUnhashedKey(attributes)
	}
}

func keyAttributes(p *quota.Policy, values []string) map[string]string {
	attributes := map[string]string{}
	for i := range min(len(p.Key), len(values)) {
		attributes[p.Key[i]] = values[i]
	}
	return attributes
}

func (c *call) policyByID(ctx context.Context, id string) (quota.Policy, error) {
	_, policies, err := c.get(ctx, &weirv1.GetRequest{})
	if err != nil {
		return quota.Policy{}, err
	}
	i := slices.IndexFunc(policies, func(p quota.Policy) bool { return p.ID == id })
	if i < 0 {
		return quota.Policy{}, fmt.Errorf("there is no policy %q; weir policy list shows the ids", id)
	}
	return policies[i], nil
}

// overrideKey returns the values of the arguments POLICY VALUE..., with the hash of apiKey in its place.
func (c *call) overrideKey(ctx context.Context, args []string, apiKey string) ([]string, error) {
	if apiKey == "" {
		return args[1:], nil
	}
	if err := refuseDigest("--api-key", apiKey); err != nil {
		return nil, err
	}
	p, err := c.policyByID(ctx, args[0])
	if err != nil {
		return nil, err
	}
	at := slices.Index(p.Key, "apiKey")
	if at < 0 {
		return nil, exitError{misuse, fmt.Errorf("--api-key: policy %s counts by %v, not by apiKey; give those values instead", p.ID, p.Key)}
	}
	if len(args) != len(p.Key) {
		return nil, exitError{misuse, fmt.Errorf("policy %s counts by %v; with --api-key, give one value for each of the others", p.ID, p.Key)}
	}
	return slices.Insert(slices.Clone(args[1:]), at, headers.HashAPIKey(apiKey)), nil
}

// fill resets one key once all nodes have its override. A node without it would clamp the bucket again.
func (c *call) fill(ctx context.Context, node string, p *quota.Policy, key []string) error {
	if node == "" {
		status, err := weirv1connect.NewStatusServiceClient(c.http, c.server).Status(ctx, &weirv1.StatusRequest{})
		if err != nil {
			return err
		}
		i := slices.IndexFunc(status.GetNodes(), func(n *weirv1.NodeStatus) bool { return n.GetUrl() != "" && n.GetVersion() != "" })
		if i < 0 {
			return errors.New("no live node supports --fill")
		}
		node = status.GetNodes()[i].GetUrl()
	}
	r := &weirv1.ResetRequest{Policies: []string{p.ID}, Attributes: keyAttributes(p, key)}
	select {
	case <-ctx.Done():
	case <-time.After(overrideDelay):
	}
	_, err := c.resetOn(ctx, node, r)
	return err
}

func (c *cli) overrideDelete() *cobra.Command {
	var apiKey string
	r := &weirv1.SetOverrideRequest{}
	cmd := c.ask("delete POLICY VALUE...", "Remove a key's overrides, so that the policy's numbers apply again", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) error {
		if !slices.Contains([]string{"", "standing", "temporary"}, r.GetRemove()) {
			return exitError{misuse, errors.New("--only: must be standing or temporary; omit it to remove both")}
		}
		key, err := c.overrideKey(ctx, args, apiKey)
		if err != nil {
			return err
		}
		r.Override = &weirv1.Override{Policy: args[0], Key: key}
		removed, err := c.policies().SetOverride(ctx, r)
		c.printWarnings(removed.GetWarnings())
		return err
	})
	cmd.Flags().StringVar(&r.Remove, "only", "", "remove only the standing or the temporary override (default both)")
	cmd.Flags().StringVar(&apiKey, "api-key", "", apiKeyHelp)
	return cmd
}

func (c *cli) overrideList() *cobra.Command {
	r := &weirv1.ListOverridesRequest{}
	var apiKey string
	var limit uint32
	var after []string
	cmd := c.ask("list [POLICY [VALUE...]]", "List the overrides in force, optionally of one policy and its leading key values", coordinatorURL, cobra.ArbitraryArgs, func(ctx context.Context, c *call, args []string) error {
		if len(args) > 0 {
			r.Policy, r.Key = args[0], args[1:]
		}
		if err := refuseDigest("--api-key", apiKey); err != nil {
			return err
		}
		if apiKey != "" {
			r.Search = headers.HashAPIKey(apiKey)
		}
		if len(after) > 0 {
			r.After = &weirv1.Override{Policy: after[0], Key: after[1:]}
		}
		all, err := c.listOverrides(ctx, r, cmp.Or(int(limit), math.MaxInt))
		if err != nil {
			return err
		}
		rows := [][]string{{"POLICY", "KEY", "NUMBERS", "EXPIRES", "AUTHOR", "MESSAGE"}}
		for _, o := range all.GetOverrides() {
			for ; o != nil; o = o.GetStanding() {
				rows = append(rows, []string{o.GetPolicy(), strings.Join(o.GetKey(), " "), inline(o.GetNumbers().AsMap()), when(o.GetExpires()), o.GetAuthor(), o.GetMessage()})
			}
		}
		if all.GetMore() {
			fmt.Fprintln(c.err, "more overrides match; continue with --after POLICY,VALUE... of the last row")
		}
		return c.print(all, rows...)
	})
	cmd.Flags().StringVar(&r.Search, "search", "", "list only overrides with a key value that contains this text")
	cmd.Flags().StringVar(&apiKey, "api-key", "", apiKeyHelp)
	cmd.Flags().Uint32Var(&limit, "limit", 0, "list at most this many (default all)")
	cmd.Flags().StringSliceVar(&after, "after", nil, "continue after this override, given as POLICY,VALUE...")
	cmd.MarkFlagsMutuallyExclusive("search", "api-key")
	return cmd
}

// listOverrides reads pages until one is empty, because older coordinators do not say whether there are more.
func (c *call) listOverrides(ctx context.Context, r *weirv1.ListOverridesRequest, limit int) (*weirv1.ListOverridesResponse, error) {
	all := &weirv1.ListOverridesResponse{}
	for len(all.GetOverrides()) < limit {
		r.Limit = int32(min(1000, limit-len(all.GetOverrides())))
		page, err := c.policies().ListOverrides(ctx, r)
		if err != nil || len(page.GetOverrides()) == 0 {
			return all, err
		}
		all.Overrides, all.More = append(all.Overrides, page.GetOverrides()...), page.GetMore()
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

// inline is the inverse of object.
func inline(object map[string]any) string {
	var fields []string
	for name, v := range object {
		if f, ok := v.(float64); ok {
			v = strconv.FormatFloat(f, 'f', -1, 64)
		}
		fields = append(fields, fmt.Sprintf("%s=%v", name, v))
	}
	slices.Sort(fields)
	return strings.Join(fields, ",")
}
