package feed

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/coordinator"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/control/fleet"
	"github.com/weirhq/weir/internal/control/installation"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// policyFeed is the revision that one node has.
type policyFeed struct {
	store                     *policystore.Store
	installation              installation.Store
	features, region, address string // of the node
	sent                      *int64
}

// fill adds the policies that the node can run to a message, if they have changed.
func (f *policyFeed) fill(ctx context.Context, m *weirv1.FollowResponse) error {
	set, err := f.store.Newest(ctx)
	if err != nil || f.sent != nil && *f.sent == set.Revision {
		return err
	}
	f.sent = &set.Revision
	if m.Installation, err = f.installation.ID(ctx); err != nil {
		return err
	}
	m.Generations, err = f.store.Fills().At(ctx, set.Revision)
	if err != nil {
		return err
	}
	if ids := fleet.Unsupported(set.Policies, f.features); len(ids) > 0 {
		slog.Warn("a node is too old for some policies and does not enforce them; upgrade it", "region", f.region, "address", f.address, "policies", ids)
	}
	set.Policies, _ = wire.SplitPolicies(set.Policies, f.features)
	m.Policies, err = json.Marshal(set)
	return err
}

// shareFeed is the shares that one node has.
type shareFeed struct {
	store  coordinator.Store
	region string
	sent   map[string]float64
}

// fill adds the region's shares to a message, if any has changed.
func (f *shareFeed) fill(ctx context.Context, m *weirv1.FollowResponse) error {
	shares, err := f.store.Shares(ctx, f.region)
	if err == nil && !maps.Equal(shares, f.sent) {
		f.sent, m.Shares = shares, shares
	}
	return err
}

// overrideFeed is one node's position in the overrides and schedules.
type overrideFeed struct {
	store *policystore.Store
	// older says that the node lacks wire.FeatureSchedules, and would skip an override that carries another.
	older bool
	// held has the overrides whose standing one an older node is sent when they expire.
	held                 []quota.Override
	overrides, schedules int64
}

// fill adds what has changed to a message.
func (f *overrideFeed) fill(ctx context.Context, m *weirv1.FollowResponse) (err error) {
	var overrides []quota.Override
	if overrides, f.overrides, err = f.store.ChangedOverrides(ctx, f.overrides); err != nil {
		return err
	}
	var schedules []quota.Schedule
	if f.older {
		overrides = f.oneAtATime(overrides)
	} else if schedules, f.schedules, err = f.store.ChangedSchedules(ctx, f.schedules); err != nil {
		return err
	}
	if len(overrides) > 0 {
		m.Overrides, err = json.Marshal(overrides)
	}
	if err == nil && len(schedules) > 0 {
		m.Schedules, err = json.Marshal(schedules)
	}
	return err
}

// oneAtATime holds standing overrides back until they apply.
func (f *overrideFeed) oneAtATime(changed []quota.Override) (send []quota.Override) {
	var held []quota.Override
	for _, o := range f.held {
		switch {
		case slices.ContainsFunc(changed, func(c quota.Override) bool { return c.Policy == o.Policy && slices.Equal(c.Key, o.Key) }):
		case time.Now().Before(o.Expires):
			held = append(held, o)
		default:
			send = append(send, *o.Standing)
		}
	}
	for _, o := range changed {
		if o.Standing != nil {
			held = append(held, o)
		}
		o.Standing = nil
		send = append(send, o)
	}
	f.held = held
	return send
}

// regionFeed is what one node knows of the region list.
type regionFeed struct {
	store     *policystore.Store
	region    string
	sent      *weirv1.RegionStates
	rollCalls int64
}

// fill adds the list to a message if it has changed, and passes on a roll call.
func (f *regionFeed) fill(ctx context.Context, m *weirv1.FollowResponse) error {
	regions, err := f.store.Regions(ctx)
	if err != nil {
		return err
	}
	states := map[string]string{}
	for _, r := range regions {
		states[r.Name] = string(r.State)
		if r.Name == f.region {
			// A node reports after the first message anyway.
			m.RollCall, f.rollCalls = f.sent != nil && r.RollCalls > f.rollCalls, r.RollCalls
		}
	}
	if f.sent == nil || !maps.Equal(states, f.sent.GetStates()) {
		f.sent = &weirv1.RegionStates{States: states}
		m.Regions = f.sent
	}
	return nil
}
