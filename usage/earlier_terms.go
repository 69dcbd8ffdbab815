package usage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// asChecked returns the account and the terms that a check would now have on a meter.
func (l *Ledger) asChecked(ctx context.Context, meter string, attributes map[string]string) (account quota.Account, terms quota.Terms, err error) {
	limits, err := l.index.onMeter(ctx, l.policies, meter, attributes)
	if err != nil {
		return account, terms, err
	}
	slices.SortStableFunc(limits, func(a, b quota.Limit) int {
		return cmp.Or(cmp.Compare(leniency(&a), leniency(&b)), cmp.Compare(a.Capacity, b.Capacity))
	})

	now := time.Now().Truncate(time.Microsecond)
	account = limits[0].Account(attributes, now)
	terms = quota.Terms{At: now, Zone: limits[0].PeriodAt(now).Zone, Start: account.Start, End: account.End}
	for i := range limits {
		terms.Plans = append(terms.Plans, planOf(limits[i].Account(attributes, now)))
	}
	return account, terms, nil
}

// leniency ranks quotas as nodes do when they choose the one that decides.
func leniency(l *quota.Limit) int {
	switch {
	case l.Numbers.Unlimited:
		return 2
	case l.Policy.Soft, l.Policy.Shadow:
		return 1
	}
	return 0
}

// onMeter returns the quotas of a meter that match a check. There is at least one.
func (c *indexCache) onMeter(ctx context.Context, policies *policystore.Store, meter string, attributes map[string]string) ([]quota.Limit, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	index, err := c.currentLocked(ctx, policies)
	if err != nil {
		return nil, err
	}

	p := meters(index.Set())[meter]
	if p == nil {
		return nil, fmt.Errorf("%w: meter: no quota counts on %.100q; give a quota's meter, or its id if it has none", quota.ErrNotFound, meter)
	}
	for _, name := range p.Key {
		if value := attributes[name]; value == "" || quota.IsDigest(value) {
			return nil, fmt.Errorf("%w: attributes: meter %s counts by %s; give the value that checks carry", quota.ErrInvalid, meter, name)
		}
	}

	schedule, err := policies.CustomerSchedule(ctx, p, attributes)
	if err != nil {
		return nil, err
	}
	c.calendar.Store(schedule)
	defer c.calendar.Store(nil)

	limits := slices.DeleteFunc(index.Resolve(attributes), func(l quota.Limit) bool {
		return l.Policy.Algorithm != quota.Quota || l.Policy.MeterName() != meter || l.OtherAPIKey != ""
	})
	if len(limits) == 0 {
		return nil, fmt.Errorf("%w: attributes: no quota of meter %s matches; add those that select the customer's quota, such as plan", quota.ErrInvalid, meter)
	}
	return limits, nil
}
