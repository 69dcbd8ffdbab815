package regional

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// calendarQuota is the algorithm quota. The store admits a check that fits into this region's
// fraction of what is left, and denies one that exceeds the known total. Checks in between are
// uncertain; see quota_home.go.
type calendarQuota struct{}

func (calendarQuota) plan(l *Limiter, c *charge, k *check) {
	regions := len(l.records.Regions())
	q := &quota.Charge{Account: c.Account(k.Attributes, k.at), Region: l.Region, Regions: regions, Force: c.Policy.Soft || c.Numbers.Unlimited}
	c.Placement = cluster.Placement{Region: l.Region, Share: 1 / float64(regions), SubBuckets: 1}
	c.Key, c.entry.Key, c.entry.Quota = q.Account.Key, q.Account.Key, q
	if q.Force {
		c.need, c.onFailure = 0, quota.Open
	}
}

// coverSharedMeters leaves one charge per meter, that of the strictest policy.
func coverSharedMeters(charges []charge) {
	for i := range charges {
		c := &charges[i]
		if c.entry.Quota == nil || c.state != pending {
			continue
		}
		var strictest *charge
		for j := range charges {
			other := &charges[j]
			if other.entry.Quota != nil && other.state == pending && meterKey(other) == meterKey(c) &&
				(strictest == nil || stricter(other.entry.Quota, strictest.entry.Quota)) {
				strictest = other
			}
		}
		if strictest != c {
			c.coveredBy = strictest
		}
	}
}

// meterKey identifies a meter and customer. Overrides can give its policies different periods.
func meterKey(c *charge) string { return strings.TrimSuffix(c.Key, c.entry.Quota.Account.Period) }

func stricter(a, b *quota.Charge) bool {
	switch {
	case a.Force != b.Force:
		return b.Force
	case a.Account.Unlimited != b.Account.Unlimited:
		return b.Account.Unlimited
	}
	return a.Account.Limit < b.Account.Limit
}

// followMeter derives the result of a covered charge from the one that was decided.
func followMeter(c *charge) {
	by := c.coveredBy
	c.state, c.source, c.wait, c.parts = fits, by.source, by.wait, by.parts
	c.remaining = by.remaining + c.Capacity - by.Capacity
	if by.state == denied && c.need > max(0, c.remaining) {
		c.state = denied
	}
}

func (calendarQuota) interpret(l *Limiter, c *charge, r quota.Result) {
	if c.source == ByFailure {
		if c.wait = cluster.FailureWait; c.entry.Cost > 0 && !errors.Is(c.failure, quota.ErrNotApplied) {
			l.metrics.UnknownOutcomes.Inc()
		}
		return
	}
	if c.state == denied && r.Left >= c.need {
		c.state = uncertain
	} else if c.state == denied {
		c.wait = c.periodWait()
	}
	if c.state == denied {
		l.records.Denied(c.entry.Quota.Account, int64(c.need), r.Receipt.Created)
	} else if c.state == charged && c.entry.Cost > 0 || r.Receipt.Created {
		l.records.Changed(c.entry.Quota.Account, r.Receipt.Created || syncsAtOnce(&r, c.entry.Cost))
	}
}

// syncsAtOnce reports whether a charge brings the unagreed usage to 1 % of what is left.
func syncsAtOnce(r *quota.Result, cost float64) bool {
	return r.Left+cost > 0 && 100*float64(r.Receipt.Unagreed) >= r.Left
}

// periodWait is the time until a new period has room for the charge.
func (c *charge) periodWait() time.Duration {
	account := &c.entry.Quota.Account
	if account.End.IsZero() || c.need > c.Capacity {
		return Never
	}
	return max(time.Millisecond, time.Until(account.End))
}

func (calendarQuota) undo(ctx context.Context, l *Limiter, c *charge) {
	l.records.Undo(ctx, c.entry.Quota.Account, int64(c.entry.Cost))
}

// commit queues what the failure mode admitted. A call that timed out usually reaches
// Redis after all, so only those that certainly did not are charged later.
func (calendarQuota) commit(l *Limiter, c *charge) {
	if c.source == ByFailure && c.entry.Cost > 0 && errors.Is(c.failure, quota.ErrNotApplied) {
		l.records.ChargeLater(c.entry.Quota.Account, int64(c.entry.Cost))
	}
}

func (calendarQuota) look(ctx context.Context, l *Limiter, c *charge) {
	account := c.entry.Quota.Account
	record, missing, err := l.records.Read(ctx, account)
	if err != nil {
		c.parts = []Part{{Region: l.Region}}
		l.lookWithoutStore(ctx, c, err)
		return
	}
	used := map[string]int64{}
	for _, region := range l.records.Regions() {
		used[region] = 0
	}
	for writer, counts := range record.Writers {
		used[quota.WriterRegion(writer)] += counts.Spent - counts.Returned
	}
	for _, region := range slices.Sorted(maps.Keys(used)) {
		answered := slices.Contains(l.records.Regions(), region) && !slices.Contains(missing, region)
		c.parts = append(c.parts, Part{Region: region, Answered: answered, Used: used[region]})
	}
	c.state, c.source, c.remaining = fits, ByStore, float64(record.Remaining(account.Limit))
	if c.need > max(0, c.remaining) {
		c.state, c.wait = denied, c.periodWait()
	}
}

func (calendarQuota) correction(l *Limiter, c *charge, a *Adjustment) (correction, error) {
	account := c.entry.Quota.Account
	if at, expires := account.Expires(); expires && time.Now().After(at) {
		return nil, fmt.Errorf("%w: checked_at_ms: period %s of policy %s became final at %s; omit the field to correct the current period",
			quota.ErrInvalid, account.Period, c.Policy.ID, at.UTC().Format(time.RFC3339))
	}
	return a.ifChanged(c.Policy, func(ctx context.Context, extra float64) (float64, error) {
		return l.records.Correct(ctx, account, extra, c.entry.Quota.Force)
	}), nil
}

func (calendarQuota) reset(ctx context.Context, l *Limiter, c *charge) error {
	return l.records.Reset(ctx, c.entry.Quota.Account)
}
