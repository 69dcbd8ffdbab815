package envoyrules

import (
	"fmt"
	"strings"

	"github.com/weirhq/weir/quota"
)

// LongWindows is the algorithm for windows of a day or longer. Shorter ones always become token buckets.
type LongWindows string

const (
	// Quotas admit the rule's number in each calendar period.
	Quotas LongWindows = quota.Quota
	// Buckets start full and refill meanwhile, so they can admit twice the number in one window.
	Buckets LongWindows = quota.TokenBucket
)

// resets compares a quota's periods with the service's windows, which are counted from the Unix epoch.
var resets = map[string]string{
	quota.PeriodDay:   "at midnight UTC",
	quota.PeriodWeek:  "on Mondays (the service: on Thursdays)",
	quota.PeriodMonth: "on the 1st (the service: every 30 days)",
	quota.PeriodYear:  "on 1 January (the service: every 365 days)",
}

// setLimit gives a policy the algorithm and the numbers for a rule's limit.
func (i *importer) setLimit(p *quota.Policy, l *ruleLimit) {
	p.Numbers, _ = l.numbers() // checkRule reports an unknown unit
	requests, period := *p.Capacity, strings.ToLower(l.Unit)
	reset, long := resets[period]
	if !long || requests == 0 {
		return
	}
	bucket := fmt.Sprintf("refills steadily and can admit up to %d in one %s", 2*requests, period)
	if i.long == Buckets {
		i.note(p.ID, fmt.Sprintf("is a token bucket, which %s; for at most %d, use algorithm: quota", bucket, requests))
		return
	}
	p.Algorithm, p.Period, p.Numbers = quota.Quota, period, quota.Numbers{Limit: &requests}
	i.note(p.ID, fmt.Sprintf("is a quota, which resets %s and records each caller's usage. With --long-windows %s, it %s", reset, Buckets, bucket))
}

// numbers reports false for an unknown unit.
func (l *ruleLimit) numbers() (quota.Numbers, bool) {
	n := quota.Numbers{Capacity: new(int64)}
	if l.Requests != nil {
		*n.Capacity = int64(*l.Requests)
	}
	switch requests := float64(*n.Capacity); strings.ToLower(l.Unit) {
	case "second":
		n.RefillPerSecond = requests
	case "minute":
		n.RefillPerMinute = requests
	case "hour":
		n.RefillPerHour = requests
	case "day":
		n.RefillPerDay = requests
	case "week":
		n.RefillPerDay = requests / 7
	case "month":
		n.RefillPerDay = requests / 30
	case "year":
		n.RefillPerDay = requests / 365
	default:
		return n, false
	}
	return n, true
}
