package usage

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/control/paging"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// includedSources finds what set the included amounts of one export. Records keep only the
// amount, so it is looked up in the history of the policies and overrides, which is read at most once.
type includedSources struct {
	// policies returns the limits by meter, and overrides by customer.
	policies, overrides func() (map[string][]pastLimit, error)
}

// pastLimit is an amount that a policy or its override allowed for a time. until is zero while it lasts.
type pastLimit struct {
	quota.Plan
	from, until time.Time
	// soft is set only for a policy.
	soft bool
}

// during reports whether a check of an account's period can have had the limit.
func (l pastLimit) during(a *quota.Account) bool {
	endedBefore := !l.until.IsZero() && !l.until.Add(reportMargin).After(a.Start)
	return a.End.IsZero() || (l.from.Before(a.End) && !endedBefore)
}

// newIncludedSources takes any planned policies for a revision that starts now.
func (l *Ledger) newIncludedSources(ctx context.Context, planned []quota.Policy) includedSources {
	return includedSources{
		policies:  sync.OnceValues(func() (map[string][]pastLimit, error) { return pastPolicies(ctx, l.policies, planned) }),
		overrides: sync.OnceValues(func() (map[string][]pastLimit, error) { return pastOverrides(ctx, l.policies) }),
	}
}

// of names the policy or override behind an entry's included amount. It returns "" if the history has none.
func (s includedSources) of(e Entry) (string, error) {
	if e.includedByAdmin() {
		return "weir usage include", nil
	}

	e = e.completed()
	included, a := e.included(), &e.Account
	fits := func(l pastLimit) bool { return l.Amount == included && l.during(a) }
	byMeter, err := s.policies()
	if err != nil {
		return "", err
	}
	policies := byMeter[a.Meter]
	for _, latest := range e.plans() {
		if latest.Amount != included {
			continue
		}
		if slices.ContainsFunc(policies, func(l pastLimit) bool { return l.Policy == latest.Policy && fits(l) }) {
			return latest.Policy, nil
		}
		return overrideOf(latest.Policy), nil
	}

	// The record does not say which earlier plan the customer had.
	var candidates []string
	byCustomer, err := s.overrides()
	for _, o := range byCustomer[customerText(a.Customer)] {
		if fits(o) && slices.ContainsFunc(policies, func(l pastLimit) bool { return l.Policy == o.Policy }) {
			candidates = append(candidates, overrideOf(o.Policy))
		}
	}
	if len(candidates) == 0 {
		for _, l := range policies {
			if fits(l) {
				candidates = append(candidates, l.Policy)
			}
		}
	}

	slices.Sort(candidates)
	return strings.Join(slices.Compact(candidates), " or "), err
}

func overrideOf(policy string) string { return "override of " + policy }

func customerText(values []string) string { return strings.Join(values, "\x00") }

// amountOf reports false for numbers that name no amount.
func amountOf(n *quota.Numbers) (quota.Amount, bool) {
	switch {
	case n == nil || n.Limit == nil && !n.Unlimited:
		return quota.Amount{}, false
	case n.Unlimited:
		return quota.Amount{Unlimited: true}, true
	}
	return quota.Amount{Limit: *n.Limit}, true
}

// pastPolicies reads the quotas of all revisions, newest first.
func pastPolicies(ctx context.Context, store *policystore.Store, planned []quota.Policy) (map[string][]pastLimit, error) {
	byMeter := map[string][]pastLimit{}
	var until time.Time
	add := func(r policystore.Revision, policies []quota.Policy) {
		from := r.Time
		if r.Number == 1 { // it stands for a policy file before it
			from = time.Time{}
		}
		for _, p := range policies {
			amount, named := amountOf(&p.Numbers)
			if !named || p.Algorithm != quota.Quota {
				continue
			}
			plan, limits := quota.Plan{Policy: p.ID, Amount: amount}, byMeter[p.MeterName()]
			if at := slices.IndexFunc(limits, func(l pastLimit) bool { return l.Plan == plan && l.from.Equal(until) }); at >= 0 {
				limits[at].from = from
			} else {
				byMeter[p.MeterName()] = append(limits, pastLimit{plan, from, until, p.Soft})
			}
		}
		until = r.Time
	}

	if planned != nil {
		add(policystore.Revision{Time: time.Now()}, planned)
	}
	return byMeter, store.PastQuotas(ctx, add)
}

// pastOverrides reads the overrides with an amount from the audit log, newest first.
func pastOverrides(ctx context.Context, store *policystore.Store) (map[string][]pastLimit, error) {
	byCustomer, replaced := map[string][]pastLimit{}, map[[2]string]time.Time{}
	for q := (policystore.AuditQuery{Kinds: []string{policystore.AuditOverride}, Limit: paging.Max}); ; {
		entries, more, err := store.Audit(ctx, q)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if q.Before = e.Number; e.Action == "reschedule" {
				continue
			}
			var after struct {
				Numbers  *quota.Numbers `json:"numbers"`
				Standing *quota.Numbers `json:"standing"`
				Expires  time.Time      `json:"expires"`
			}
			_ = json.Unmarshal(e.After, &after) // a removal has none
			customer := customerText(e.Key)
			until := replaced[[2]string{e.Subject, customer}]
			replaced[[2]string{e.Subject, customer}] = e.Time
			add := func(n *quota.Numbers, until time.Time) {
				if amount, named := amountOf(n); named {
					byCustomer[customer] = append(byCustomer[customer], pastLimit{Plan: quota.Plan{Policy: e.Subject, Amount: amount}, from: e.Time, until: until})
				}
			}
			add(after.Standing, until)
			if !after.Expires.IsZero() && (until.IsZero() || after.Expires.Before(until)) {
				until = after.Expires
			}
			add(after.Numbers, until)
		}
		if !more {
			return byCustomer, nil
		}
	}
}
