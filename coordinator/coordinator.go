// Package coordinator divides limits between regions and moves the shares to
// where the traffic is.
//
// Any number of coordinators may run. None of them leads: a rebalance is one
// transaction over all shares, made by whoever gets the store's lock, and what it
// may do follows from what it reads there, by the store's clock. So one that dies,
// sleeps, or comes second within a minute does no harm.
//
// One that is cut off together with the store and some of the regions takes the
// others for gone. Those go on with what they have, so each side may admit up to
// the whole limit until they see each other again.
//
// Package splitter computes the target shares, and coordinator/postgres stores shares and demand.
// Package internal/control/regions runs the rebalancing, and internal/control/feed sends the shares
// to the nodes. The coordinator process also keeps policies (policystore), usage (usage) and
// customers (internal/control/customers). docs/architecture.md has the path of a rebalance.
package coordinator

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// Store keeps shares and reports: Memory, or Postgres for several coordinators.
type Store interface {
	// Update lets change look at the state under a lock and stores what it returns.
	// Readers see all of it at once.
	Update(ctx context.Context, change func(State) (Changes, error)) error
	// State returns everything, of one moment.
	State(ctx context.Context) (State, error)
	// Shares returns a region's share of each policy that is divided: 0 where it has none.
	Shares(ctx context.Context, region string) (map[string]float64, error)
	// Report keeps the demand of a node, by policy in tokens per second, in place of its last.
	Report(ctx context.Context, node Node, demand map[string]float64) error
}

// looks that a coordinator takes in each interval. A region is gone when more than
// that in a row found nobody: counted, not timed, so that a process that slept does
// not take its own sleep for the silence of others.
const looks = 10

// Coordinator rebalances the shares. Use New.
type Coordinator struct {
	store    Store
	policies *policystore.Store
	living   func() []Node
	interval time.Duration

	look int            // number of the last one
	seen map[string]int // the last look that found a region alive

	overrides *quota.Index // of nothing else
	position  int64        // up to which it has them
	history   policystore.Cursor
}

// New returns a coordinator that moves shares once in an interval, which is a
// minute in production, and that of the nodes' reports. Living returns the nodes
// that gossip sees.
func New(store Store, policies *policystore.Store, living func() []Node, interval time.Duration) *Coordinator {
	return &Coordinator{
		store: store, policies: policies, living: living, interval: interval,
		seen: map[string]int{}, overrides: quota.NewIndex(quota.Set{}, nil),
	}
}

// Run rebalances until ctx ends, and returns its error. Without its store the shares stand still.
func (c *Coordinator) Run(ctx context.Context) error {
	var log throttle.Log
	background.Every(ctx, c.interval/looks, func() {
		if err := c.Rebalance(ctx); err != nil && ctx.Err() == nil {
			log.Warn(ctx, "cannot rebalance shares", "error", err)
		}
	})
	return ctx.Err()
}

// Rebalance is one step of Run, which takes ten in each interval. Most change nothing.
func (c *Coordinator) Rebalance(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.interval)
	defer cancel()
	if err := c.readOverrides(ctx); err != nil {
		c.overrides, c.position = quota.NewIndex(quota.Set{}, nil), 0 // the database may begin anew
		return err
	}
	moved := false
	err := c.store.Update(ctx, func(s State) (Changes, error) {
		// Under the lock, so that nobody decides by policies of long ago.
		set, err := c.policies.Newest(ctx)
		if err != nil {
			return nil, err
		}
		regions, err := c.policies.Regions(ctx)
		if err != nil {
			return nil, err
		}
		s, view := withoutRetired(s, c.view(), policystore.RegionStates(regions))
		changes := Rebalance(s, c.limits(set, s.Now), view, c.interval)
		moved = len(changes) > 0
		return changes, nil
	})
	if err == nil && moved {
		c.policies.Wake()
	}
	return err
}

// readOverrides brings the overrides up to date.
func (c *Coordinator) readOverrides(ctx context.Context) error {
	continuous, err := c.policies.Advance(ctx, &c.history)
	if err != nil {
		return err
	}
	if !continuous {
		c.overrides, c.position = quota.NewIndex(quota.Set{}, nil), 0
	}
	changed, position, err := c.policies.ChangedOverrides(ctx, c.position)
	c.overrides.Override(changed)
	c.position = position
	return err
}

// view asks gossip who is there.
func (c *Coordinator) view() View {
	v := View{Living: c.living()}
	c.look++
	for _, n := range v.Living {
		c.seen[n.Region] = c.look
	}
	if c.look > looks {
		v.Lately = map[string]bool{}
		for region, look := range c.seen {
			v.Lately[region] = c.look-look <= looks
		}
	}
	return v
}

// limits returns the policies that are divided: one bucket for all regions.
func (c *Coordinator) limits(set quota.Set, now time.Time) map[string]Limit {
	limits := map[string]Limit{}
	for _, p := range set.Policies {
		if p.Shared() && (p.Algorithm == "" || p.Algorithm == quota.TokenBucket) {
			limits[p.ID] = Limit{Refill: p.Refill(), Full: full(&p.Numbers)}
		}
	}
	for _, o := range c.overrides.Overrides() {
		if l, ok := limits[o.Policy]; ok && o.InForce(now) != nil {
			l.Full = max(l.Full, full(o.InForce(now).Numbers))
			limits[o.Policy] = l
		}
	}
	return limits
}

// full returns how long an empty bucket needs to be full again.
func full(n *quota.Numbers) time.Duration {
	if n.Capacity == nil || *n.Capacity == 0 {
		return 0
	}
	const forever = 1e9 // seconds, which a Duration can hold
	return time.Duration(min(float64(*n.Capacity)/n.Refill(), forever) * float64(time.Second))
}
