package policies

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/block"
	"github.com/weirhq/weir/internal/model/reach"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// warningOfReach adds to a plan the warnings about a change that hits too much. named are the policies that it deletes by id.
func warningOfReach(planner policystore.FillPlanner, named []string) policystore.FillPlanner {
	return func(before, after quota.Set) (policystore.FillPlan, error) {
		plan, err := planner(before, after)
		plan.Warnings = append(plan.Warnings, reach.Warnings(before.Policies, after.Policies)...)

		removed := 0
		for i := range before.Policies {
			if after.Policy(before.Policies[i].ID) == nil {
				removed++
			}
		}
		if removed > len(named) && removed > len(after.Policies) {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("this removes %d of %d policies. If you have applied it by mistake, run:\n  weir policy rollback %d",
				removed, len(before.Policies), before.Revision))
		}
		return plan, err
	}
}

// missWarnings warns of an override that no request will meet.
func (k overrideKeys) missWarnings(ctx context.Context, o *quota.Override) []string {
	p := k.set.Policy(o.Policy)
	if p == nil || o.Numbers == nil || len(o.Key) != len(p.Key) {
		return nil
	}
	if i := slices.IndexFunc(o.Key, func(value string) bool { return strings.Contains(value, "*") }); i >= 0 {
		return []string{fmt.Sprintf("the * in the value of %s is taken literally; for a pattern, add a policy with a match", p.Key[i])}
	}

	known := KeyAttributes(p, o.Key)
	delete(known, block.AddressAttribute) // a key may hold a network, which no request has
	maps.DeleteFunc(known, func(_, value string) bool { return keyhash.IsSealed(value) })
	if k.missesChecks(ctx, p, o.Key) {
		return []string{"checks send this API key unhashed, so an override for its hash has no effect; give apiKey=KEY, as checks send it"}
	}
	if k.Names != nil {
		if completed, _, err := k.Names.Identify(ctx, known); err == nil {
			known = completed
		}
	}
	if !canMatch(p, known) {
		return []string{fmt.Sprintf("policy %s does not match this caller now, so the override has no effect; weir explain shows the policies that do", p.ID)}
	}
	return nil
}

// missesChecks is false if the usage cannot be read.
func (k overrideKeys) missesChecks(ctx context.Context, p *quota.Policy, key []string) bool {
	if k.Plans == nil || k.Names == nil {
		return false
	}

	misses, _ := k.Plans.Ledger.MissesChecks(ctx, p.ID, KeyAttributes(p, key), k.Names.Checked)
	return misses
}

// canMatch reports whether a policy can apply to a request of which only some attributes are known.
func canMatch(p *quota.Policy, known map[string]string) bool {
	unknown := func(attribute string) bool { return known[attribute] == "" }
	probe := quota.Policy{
		ID: p.ID, MatchAny: p.Conditions(), IgnoreRouteCase: p.IgnoreRouteCase, ExactRouteCase: p.ExactRouteCase,
		Algorithm: quota.Concurrency, Numbers: quota.Numbers{Limit: new(int64(1))},
	}
	maps.DeleteFunc(probe.MatchAny, func(attribute string, _ quota.Patterns) bool { return unknown(attribute) })
	for _, exemption := range p.Except {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(exemption)), unknown) {
			probe.Except = append(probe.Except, exemption)
		}
	}
	return len(quota.NewIndex(quota.Set{Policies: []quota.Policy{probe}}, nil).Resolve(known)) > 0
}
