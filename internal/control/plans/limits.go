package plans

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/control/customers"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/usage"
)

// offer is what the next check of a row would meet.
type offer struct {
	// decider is the strictest quota.
	decider quota.Plan
	// hard says that the decider admits nothing beyond its limit.
	hard bool
	// soft says that a quota sells overage.
	soft     bool
	included quota.Amount
}

func (o offer) denies(e *usage.Entry) bool { return o.hard && e.Record.Remaining(o.decider.Limit) <= 0 }

// limits applies policies and overrides to rows. It is not safe for concurrent use.
type limits struct {
	index     *quota.Index
	meters    map[string][]*quota.Policy
	customers *customers.Store
	// past has the policies that rows may name, before a change that is under review.
	past quota.Set

	// matcher is built for the first customer of the directory.
	matcher *customers.Matcher
	// alike caches matchedWith.
	alike map[[2]string][]*quota.Policy
}

func (b *Book) inForce(ctx context.Context) (*limits, error) {
	index, err := b.Ledger.Index(ctx)
	if err != nil {
		return nil, err
	}
	return b.limitsOf(index, index.Set()), nil
}

func (b *Book) limitsOf(index *quota.Index, past quota.Set) *limits {
	return &limits{
		index: index, meters: quotasByMeter(index.Set()), customers: b.Customers, past: past,
		alike: map[[2]string][]*quota.Policy{},
	}
}

func quotasByMeter(set quota.Set) map[string][]*quota.Policy {
	meters := map[string][]*quota.Policy{}
	for i := range set.Policies {
		if p := &set.Policies[i]; p.Algorithm == quota.Quota {
			meters[p.MeterName()] = append(meters[p.MeterName()], p)
		}
	}
	return meters
}

// offers returns that of each entry.
func (l *limits) offers(ctx context.Context, entries []usage.Entry) ([]offer, error) {
	owners, err := l.customers.OwnersOf(ctx, l.index.Set(), entries)
	if err != nil {
		return nil, err
	}

	offers := make([]offer, len(entries))
	for i, owner := range owners {
		if owner != nil && l.matcher == nil {
			l.matcher, err = l.customers.Matcher(ctx, l.index.Set())
			if err != nil {
				return nil, err
			}
		}

		e := &entries[i]
		quotas := l.latestQuotas(e)
		if owner != nil {
			quotas = l.matcher.Quotas(owner, e.Account.Meter, quotas)
		}
		offers[i] = l.offerOf(e, quotas)
	}
	return offers, nil
}

// latestPlans returns those of an entry's latest check, or else the one that its top-up named.
func latestPlans(e *usage.Entry) []quota.Plan {
	a := &e.Account
	if t := &e.Record.Terms; t.Known() && t.Plans[0].Policy == a.Policy {
		return t.Plans
	}
	return []quota.Plan{{Policy: a.Policy, Amount: quota.Amount{Limit: a.Limit, Unlimited: a.Unlimited}}}
}

// latestQuotas returns the quotas that a request like the latest one would match. Some may repeat.
func (l *limits) latestQuotas(e *usage.Entry) (quotas []*quota.Policy) {
	for _, plan := range latestPlans(e) {
		quotas = append(quotas, l.matchedWith(e.Account.Meter, plan.Policy)...)
	}
	return quotas
}

// matchedWith returns a quota of a meter, and those that have the same conditions or none.
func (l *limits) matchedWith(meter, id string) []*quota.Policy {
	quotas, known := l.alike[[2]string{meter, id}]
	if known {
		return quotas
	}

	matched := l.past.Policy(id)
	for _, p := range l.meters[meter] {
		always := len(p.Match)+len(p.MatchAny)+len(p.Except) == 0
		alike := always || (matched != nil && sameConditions(p, matched))
		if p.ID == id || (alike && !l.isOverflow(p)) {
			quotas = append(quotas, p)
		}
	}

	l.alike[[2]string{meter, id}] = quotas
	return quotas
}

func sameConditions(a, b *quota.Policy) bool {
	return maps.Equal(a.Match, b.Match) && maps.EqualFunc(a.MatchAny, b.MatchAny, slices.Equal) && reflect.DeepEqual(a.Except, b.Except)
}

// isOverflow reports whether a quota applies only beside one that names it.
func (l *limits) isOverflow(p *quota.Policy) bool {
	return slices.ContainsFunc(l.index.Set().Policies, func(other quota.Policy) bool { return other.Overflow == p.ID })
}

// offerOf picks the decider as a node does: hard before soft, and then the lowest limit.
// An entry without quotas keeps the limits of its latest check.
func (l *limits) offerOf(e *usage.Entry, quotas []*quota.Policy) (o offer) {
	var plans []quota.Plan
	for _, p := range quotas {
		amount, ok := l.amount(p, &e.Account)
		if !ok {
			continue
		}

		plan := quota.Plan{Policy: p.ID, Amount: amount}
		hard := !p.Soft && !p.Shadow && !amount.Unlimited
		if len(plans) == 0 || (hard && !o.hard) || (hard == o.hard && amount.Less(o.decider.Amount)) {
			o.decider = plan
			o.hard = hard
		}
		o.soft = o.soft || p.Soft
		plans = append(plans, plan)
	}

	if len(plans) == 0 {
		plans = latestPlans(e)
		o.decider = plans[0]
	}
	o.included = quota.Terms{Plans: plans}.Included()
	return o
}

// amount returns a quota's limit for an account, or false if nodes would skip the policy.
func (l *limits) amount(p *quota.Policy, a *quota.Account) (quota.Amount, bool) {
	switch n := l.numbers(p, a); {
	case n == nil:
		return quota.Amount{}, false
	case n.Unlimited:
		return quota.Amount{Unlimited: true}, true
	default:
		return quota.Amount{Limit: *n.Limit}, true
	}
}

func (l *limits) numbers(p *quota.Policy, a *quota.Account) *quota.Numbers {
	if len(p.Key) == 0 {
		limit, _ := l.index.Limit(p.ID, nil)
		return limit.Numbers
	}

	// An account has only digests of secret values. Its Redis key finds the override all the same:
	// that has the key of the record, with the policy in place of the meter.
	key, _, _ := strings.Cut(a.Key, "#quota")
	return l.index.BucketNumbers(p.ID, strings.Replace(key, "}:"+a.Meter, "}:"+p.ID, 1))
}
