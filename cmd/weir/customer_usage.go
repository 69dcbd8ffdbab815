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
		args := []string{meter, directory.CustomerAttribute + "=" + q.id}
		page, err := c.getUsage(ctx, &customerKey{}, &weirv1.GetUsageRequest{}, args)

		switch {
		case isMisuse(err) || wire.IsInvalid(err):
			rows = append(rows, []string{"usage", meter + ": counts by other attributes; give them to weir usage show"})
		case err != nil:
			return nil, err
		default:
			rows = append(rows, []string{"usage", meter + ": " + currentUsageText(page.GetEntries(), time.Now())})
		}
	}
	return rows, nil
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
