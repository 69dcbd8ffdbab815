package main

import (
	"context"
	"fmt"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
)

// currentUsageRows has a row for the running period of each of a customer's meters.
func (c *call) currentUsageRows(ctx context.Context, customer *weirv1.GetCustomerResponse) (rows [][]string, err error) {
	q := newCustomerQuotas(customer)
	for _, meter := range q.meters() {
		texts, err := c.currentUsageOn(ctx, meter, customer.GetCustomer())
		if isMisuse(err) || wire.IsInvalid(err) {
			texts = []string{"counts by other attributes; give them to weir usage show"}
		} else if err != nil {
			return nil, err
		}

		for _, text := range texts {
			rows = append(rows, []string{"usage", meter + ": " + text})
		}
	}
	return rows, nil
}

// currentUsageOn describes a customer's usage of a meter, or that of each of their newest keys if it counts by those.
func (c *call) currentUsageOn(ctx context.Context, meter string, customer *weirv1.Customer) (texts []string, err error) {
	describe := func(attribute, value string) (string, error) {
		page, err := c.getUsage(ctx, &customerKey{}, &weirv1.GetUsageRequest{}, []string{meter, attribute + "=" + value})
		return currentUsageText(page.GetEntries(), time.Now()), err
	}

	keys := customer.GetKeys()
	if text, err := describe(directory.CustomerAttribute, customer.GetId()); len(keys) == 0 || !isMisuse(err) {
		return []string{text}, err
	}

	older := max(0, len(keys)-directory.MaxJudgedKeys)
	if older > 0 {
		texts = append(texts, fmt.Sprintf("%d older keys are not shown; give one to weir usage show", older))
	}
	for _, key := range keys[older:] {
		text, err := describe(directory.KeyAttribute, key.GetDigest())
		if err != nil {
			return nil, err
		}
		texts = append(texts, "key "+key.GetDigest()+": "+text)
	}
	return texts, nil
}

// currentUsageText describes the first entry whose period has not ended.
func currentUsageText(entries []*weirv1.UsageEntry, now time.Time) string {
	for _, e := range entries {
		if e.GetEnd() != nil && !e.GetEnd().AsTime().After(now) {
			continue
		}

		text := fmt.Sprintf("%d of %s", e.GetUsed(), unitsOrUnlimited(e.Limit))
		if e.GetGranted() > 0 {
			text += fmt.Sprintf(" + %d granted", e.GetGranted())
		}
		text += " in " + e.GetPeriod()

		if e.GetWaived() > 0 {
			text += fmt.Sprintf(", %d waived", e.GetWaived())
		}
		if e.GetOverage() > 0 {
			text += fmt.Sprintf(", overage %d", e.GetOverage())
		}
		return text
	}
	return "none reported in this period"
}
