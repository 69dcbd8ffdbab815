package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

func (c *cli) override() *cobra.Command {
	o := &weirv1.Override{}
	var numbers map[string]string
	var expires time.Duration
	set := c.ask("set POLICY VALUE...", "Give the key with these values numbers of its own", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) (err error) {
		o.Policy, o.Key = args[0], args[1:]
		if o.Numbers, err = object(numbers); err != nil {
			return err
		}
		if expires != 0 {
			o.Expires = timestamppb.New(time.Now().Add(expires))
		}
		_, err = c.policies().SetOverride(ctx, &weirv1.SetOverrideRequest{Override: o})
		return err
	})
	set.Example = "  weir override set api-free ak_1 --numbers capacity=200,refillPerMinute=1000 --expires 24h"
	set.Flags().StringToStringVarP(&numbers, "numbers", "n", nil, "the numbers that take the place of the policy's")
	set.Flags().DurationVar(&expires, "expires", 0, "end the override after this time")
	set.Flags().StringVarP(&o.Message, "message", "m", "", "why")

	remove := c.ask("delete POLICY VALUE...", "Give a key the policy's numbers again", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) error {
		_, err := c.policies().SetOverride(ctx, &weirv1.SetOverrideRequest{Override: &weirv1.Override{Policy: args[0], Key: args[1:]}})
		return err
	})

	list := c.ask("list [POLICY]", "List the overrides in force", coordinatorURL, cobra.MaximumNArgs(1), func(ctx context.Context, c *call, args []string) error {
		all := &weirv1.ListOverridesResponse{}
		r := &weirv1.ListOverridesRequest{Policy: strings.Join(args, ""), Limit: 1000}
		for {
			page, err := c.policies().ListOverrides(ctx, r)
			if err != nil {
				return err
			}
			if len(page.GetOverrides()) == 0 {
				break
			}
			all.Overrides = append(all.Overrides, page.GetOverrides()...)
			r.After = all.Overrides[len(all.Overrides)-1]
		}
		rows := [][]string{{"POLICY", "KEY", "NUMBERS", "EXPIRES", "AUTHOR", "MESSAGE"}}
		for _, o := range all.GetOverrides() {
			rows = append(rows, []string{o.GetPolicy(), strings.Join(o.GetKey(), " "), inline(o.GetNumbers().AsMap()), when(o.GetExpires()), o.GetAuthor(), o.GetMessage()})
		}
		return c.print(all, rows...)
	})
	return group("override", "Give single keys numbers of their own", set, list, remove)
}

// object makes the JSON object that capacity=20,window=60s stands for.
func object(fields map[string]string) (*structpb.Struct, error) {
	if len(fields) == 0 {
		return nil, exitError{misuse, errors.New("say what the key may do: --numbers capacity=200,refillPerMinute=1000")}
	}
	values := map[string]any{}
	for name, text := range fields {
		var v any
		if json.Unmarshal([]byte(text), &v) != nil {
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
