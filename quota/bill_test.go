package quota_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/quota"
)

func TestQuotasOnOneMeterAgreeOnTheirBill(t *testing.T) {
	for name, c := range map[string]struct {
		first, second quota.Bill
		refusal       string
	}{
		"in another order":  {first: quota.Bill{"2xx", "3xx", "404"}, second: quota.Bill{"404", "3xx"}},
		"one is changed":    {second: quota.Bill{"3xx"}, refusal: "b.bill: is [2xx, 3xx], but a on the same meter calls has none; give all quotas of the meter the same bill"},
		"another status":    {first: quota.Bill{"all"}, second: quota.Bill{"2xx"}, refusal: "b.bill: is [2xx], but a on the same meter calls has all"},
		"the default named": {second: quota.Bill{"3xx", "4xx"}, refusal: "has none"}, // bill_errors would tell them apart
	} {
		t.Run(name, func(t *testing.T) {
			err := quota.ValidateMeters([]quota.Policy{
				{ID: "a", Algorithm: quota.Quota, Meter: "calls", Bill: c.first},
				{ID: "b", Algorithm: quota.Quota, Meter: "calls", Bill: c.second},
			})
			if c.refusal == "" {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, c.refusal)
			}
		})
	}
}
