package console

import (
	"context"
	"slices"

	"github.com/weirhq/weir/coordinator/internal/customers"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
)

// maxOtherAccounts bounds the queries of a page for a customer with many ended keys.
const maxOtherAccounts = 25

// otherAccount is usage that no card of a customer's page shows, and none on the page of another of their keys.
type otherAccount struct {
	customers.Account
	// Periods are the latest, newest first.
	Periods []*weirv1.UsageEntry
}

func (pg *customerPage) readOtherUsage(ctx context.Context, s *subject, cards []*card) (others []otherAccount, err error) {
	var keys []keyhash.Hash
	if s.sent[directory.KeyAttribute] != "" {
		keys = append(keys, s.sentHash())
	}
	accounts, err := pg.customerAPI.Store.Accounts(ctx, s.matched[directory.CustomerAttribute], keys...)
	if err != nil {
		return nil, err
	}

	accounts = slices.DeleteFunc(accounts, func(a customers.Account) bool {
		return slices.ContainsFunc(cards, func(k *card) bool {
			onMeter := k.IsQuota() && k.Policy.MeterName() == a.Meter
			return onMeter && (!a.Ended || slices.Contains(k.Customer, a.Value))
		})
	})
	for _, a := range accounts[:min(maxOtherAccounts, len(accounts))] {
		page, err := pg.usageAPI.GetUsage(ctx, &weirv1.GetUsageRequest{Meter: a.Meter, Customer: []string{a.Value}, PageSize: usagePeriods})
		if err != nil {
			return nil, err
		}

		periods := slices.DeleteFunc(page.GetEntries(), func(e *weirv1.UsageEntry) bool { return e.GetUsed() == 0 })
		if len(periods) > 0 {
			others = append(others, otherAccount{a, periods})
		}
	}
	return others, nil
}
