package sizing

import (
	"cmp"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
)

// LeaseScripts is how many scripts a second a busy node runs for a leased limit.
const LeaseScripts = 10

// Busiest is what the busiest customer asks of the shard that holds their limits.
type Busiest struct {
	// Share is the fraction of the shard's time, and LeasedShare the same with leases for Leasable.
	Share, LeasedShare float64
	// The ids of the customer's policies: those with leases, those that could have them, and the rest.
	Leased, Leasable, Unleasable []string
}

// Busiest assumes the worst: the customer calls all nodes of one region, and one shard holds all
// of their limits. The shard must have some capacity left for so many nodes.
func (l *Load) Busiest(shard Shard, nodes, shards float64) Busiest {
	var b Busiest
	var now, leased demand

	for _, limit := range l.index().Resolve(l.request(0).Attributes) {
		p := limit.Policy
		algorithm := cmp.Or(p.Algorithm, quota.TokenBucket)
		canLease := algorithm == quota.Quota || (algorithm == quota.TokenBucket && p.MaxWait == 0)

		checks := l.BusiestPerSecond / min(shards, float64(max(1, p.SubBuckets)))
		renewals := min(checks, LeaseScripts*nodes)
		switch {
		case p.Enforcement == quota.Leased:
			b.Leased = append(b.Leased, p.ID)
			now.addRenewals(renewals)
			leased.addRenewals(renewals)
		case canLease:
			b.Leasable = append(b.Leasable, p.ID)
			now.addChecks(checks, l.chargeTime(p))
			leased.addRenewals(renewals)
		default:
			b.Unleasable = append(b.Unleasable, p.ID)
			now.addChecks(checks, l.chargeTime(p))
			leased.addChecks(checks, l.chargeTime(p))
		}
	}

	b.Share = now.shareOf(shard, nodes)
	b.LeasedShare = leased.shareOf(shard, nodes)
	return b
}

// chargeTime is what a policy adds to the script of a busy customer's check.
func (l *Load) chargeTime(p *quota.Policy) float64 {
	switch {
	case p.Algorithm == quota.Quota:
		return quotaCharge
	case l.Regions == 1 || !p.Shared():
		return plainBucket
	case home.Learned(p):
		return homeBucket
	default:
		return dividedBucket
	}
}

// demand is one customer's calls of a shard and their time, per second.
type demand struct{ checks, renewals, redisTime float64 }

func (d *demand) addChecks(perSecond, time float64) {
	d.checks = max(d.checks, perSecond) // the limits of a check share one call
	d.redisTime += perSecond * time
}

// addRenewals counts each as a transfer, which takes longer than a quota's charge.
func (d *demand) addRenewals(perSecond float64) {
	d.renewals += perSecond
	d.redisTime += perSecond * transfer
}

func (d *demand) shareOf(shard Shard, nodes float64) float64 {
	calls := d.checks + d.renewals
	return calls / shard.Capacity(nodes, d.redisTime/calls).Checks
}
