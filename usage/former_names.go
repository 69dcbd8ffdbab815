package usage

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/keying"
	"github.com/weirhq/weir/quota"
)

// CustomerIn is Customer for one period, or else for the customer's latest one. The rows of a quota that
// an earlier release has counted may have another name. It is for Weir's own use.
func (l *Ledger) CustomerIn(ctx context.Context, meter, period string, attributes map[string]string) ([]string, error) {
	current, err := l.Customer(ctx, meter, attributes)
	if err != nil {
		return nil, err
	}
	set, err := l.policies.Newest(ctx)
	p := meters(set)[meter]
	if p == nil || p.Former.Rules == 0 {
		return current, err
	}

	waiting := *p
	waiting.Former = keying.Former{Rules: p.Former.Rules}
	limit := quota.Limit{Policy: &waiting, Numbers: &p.Numbers}
	former := limit.Account(attributes, time.Now()).Customer
	if slices.Equal(former, current) {
		return current, nil
	}

	name := current
	var latest string
	for _, candidate := range [][]string{former, current} {
		found, err := l.store.Find(ctx, Query{Filter: Filter{Meter: meter, Period: period, Customer: candidate}, Order: NewestFirst, Limit: 1, NamesOnly: true})
		if err != nil {
			return nil, err
		}
		if len(found) > 0 && found[0].Account.Period > latest {
			name = candidate
			latest = found[0].Account.Period
		}
	}
	return name, nil
}
