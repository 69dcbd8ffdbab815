package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
)

// customerQuotas are the quotas that apply to a customer of the directory.
type customerQuotas struct {
	id     string
	quotas []*weirv1.CustomerPolicy
	// used are the meters with usage, also of earlier plans.
	used []string
	// arguments name the customer to each of them.
	arguments []string
}

func newCustomerQuotas(a *weirv1.GetCustomerResponse) *customerQuotas {
	q := &customerQuotas{id: a.GetCustomer().GetId(), used: a.GetUsedMeters()}
	for _, p := range a.GetStatus().GetPolicies() {
		if p.GetMeter() != "" {
			q.quotas = append(q.quotas, p)
		}
	}
	return q
}

// quotasOf reads arguments that start with a customer in place of a policy or meter. It returns nil if
// they do not. probe asks for the first argument as a policy or meter, which wins over a customer's id.
func (c *call) quotasOf(ctx context.Context, key *customerKey, args []string, probe func(first string) *weirv1.ResolveNameRequest) (*customerQuotas, error) {
	var notQuota error
	if len(args) > 0 && !isPair(args[0]) {
		_, notQuota = c.resolve(ctx, probe(args[0]))
		if !wire.IsNotFound(notQuota) {
			return nil, nil
		}
	}
	id, err := c.idOrDigest(ctx, key, args[:min(1, len(args))])
	var a *weirv1.GetCustomerResponse
	if err == nil {
		a, err = c.customers().GetCustomer(ctx, &weirv1.GetCustomerRequest{Id: id})
	}
	switch {
	case err != nil && notQuota != nil && (len(args) > 1 || key.apiKey != "" || !wire.IsNotFound(err)):
		return nil, nil // the command reports the unknown policy or meter
	case err != nil && notQuota != nil:
		return nil, fmt.Errorf("%s; nor is there such a customer, see weir customer list", wire.Message(notQuota))
	case err != nil:
		return nil, err
	}
	q := newCustomerQuotas(a)
	q.arguments = args
	if notQuota != nil && args[0] == q.id {
		q.arguments = append([]string{directory.CustomerAttribute + "=" + q.id}, args[1:]...)
	}
	return q, nil
}

// only returns the id of the one quota.
func (q *customerQuotas) only() (string, error) {
	var ids []string
	for _, p := range q.quotas {
		ids = append(ids, p.GetId())
	}
	if len(ids) == 0 {
		return "", fmt.Errorf("no quota is known to apply to customer %q; see weir customer show, or put the policy or meter first", q.id)
	}
	if len(ids) > 1 {
		return "", exitError{misuse, fmt.Errorf("customer %q has the quotas %s; put one of them first", q.id, strings.Join(ids, ", "))}
	}
	return ids[0], nil
}

func (q *customerQuotas) meters() []string {
	meters := slices.Clone(q.used)
	for _, p := range q.quotas {
		meters = append(meters, p.GetMeter())
	}
	return slices.Compact(slices.Sorted(slices.Values(meters)))
}
