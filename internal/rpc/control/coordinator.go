// Package control holds a coordinator's services: policies, tokens, audit, usage, status and hot spots.
package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirhq/weir/coordinator"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/auth"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/internal/version"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// Coordinator is CoordinatorService, for nodes, and StatusService, for people.
type Coordinator struct {
	Policies *policystore.Store
	Shares   coordinator.Store
	// Living returns the nodes that gossip sees.
	Living func() []coordinator.Node
	// Members returns what the live members announce. It may be nil.
	Members func() []regional.Member
}

// Follow sends what a node has to know: all of it, then what changed, else a
// heartbeat. Each time it reads anew, so a slow node gets the newest state and not
// the steps between. A policy without a share is not divided yet: its shares are even.
func (c *Coordinator) Follow(ctx context.Context, req *weirv1.FollowRequest, stream *connect.ServerStream[weirv1.FollowResponse]) error {
	if req.GetRegion() == "" {
		return fmt.Errorf("%w: region is missing; send the node's region", quota.ErrInvalid)
	}
	var (
		revision = int64(-1)
		feed     = overrideFeed{store: c.Policies, older: !wire.Supports(wire.AnnouncedFeatures(ctx), wire.FeatureSchedules)}
		regions  = regionFeed{store: c.Policies, region: req.GetRegion()}
		shares   map[string]float64
	)
	return onChange(ctx, c.Policies, func() error {
		message := &weirv1.FollowResponse{}
		set, err := c.Policies.Newest(ctx)
		if err != nil {
			return err
		}
		if set.Revision != revision {
			revision = set.Revision
			features := wire.AnnouncedFeatures(ctx)
			if ids := unsupported(set.Policies, features); len(ids) > 0 {
				slog.Warn("a node is too old for some policies and does not enforce them; upgrade it",
					"region", req.GetRegion(), "address", stream.Conn().Peer().Addr, "policies", ids)
			}
			set.Policies, _ = wire.SplitPolicies(set.Policies, features)
			if message.Policies, err = json.Marshal(set); err != nil {
				return err
			}
		}
		if err := feed.fill(ctx, message); err != nil {
			return err
		}
		if err := regions.fill(ctx, message); err != nil {
			return err
		}
		now, err := c.Shares.Shares(ctx, req.GetRegion())
		if err != nil {
			return err
		}
		if !maps.Equal(now, shares) {
			shares, message.Shares = now, now
		}
		return stream.Send(message)
	})
}

// onChange calls send now, after each change and at each heartbeat, while the stream's credentials are valid.
func onChange(ctx context.Context, store *policystore.Store, send func() error) error {
	for {
		changed := store.Changed()
		if err := auth.Reauthorise(ctx); err != nil {
			return err
		}
		if err := send(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-time.After(wire.Heartbeat):
		}
	}
}

// Report keeps a node's demand, and registers its region.
func (c *Coordinator) Report(ctx context.Context, req *weirv1.ReportRequest) (*weirv1.ReportResponse, error) {
	if req.GetRegion() == "" || req.GetNode() == "" {
		return nil, fmt.Errorf("%w: region or node is missing; send both", quota.ErrInvalid)
	}
	for policy, demand := range req.GetDemand() {
		if !(demand >= 0 && demand <= 1e15) { // so written, it refuses NaN
			return nil, fmt.Errorf("%w: demand of %q is %v: it must be from 0 to 1e15 tokens per second", quota.ErrInvalid, policy, demand)
		}
	}
	node := coordinator.Node{Region: req.GetRegion(), Name: req.GetNode()}
	if err := c.Shares.Report(ctx, node, req.GetDemand()); err != nil || c.Policies == nil {
		return &weirv1.ReportResponse{}, err
	}
	return &weirv1.ReportResponse{}, c.Policies.RegisterRegion(ctx, node.Region, node.Name)
}

// Status shows nodes, shares and demand. Without the database it shows the live nodes.
func (c *Coordinator) Status(ctx context.Context, _ *weirv1.StatusRequest) (*weirv1.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, auth.DatabaseWait)
	defer cancel()
	living, response := c.Living(), &weirv1.StatusResponse{Version: version.String()}
	var set quota.Set
	state, err := c.Shares.State(ctx)
	if err == nil && c.Members != nil {
		set, err = c.Policies.Newest(ctx)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		response.DatabaseError = auth.ErrSlowDatabase.Error()
	case errors.Is(err, quota.ErrUnavailable):
		response.DatabaseError = err.Error()
	case err != nil:
		return nil, err
	}
	members := map[string]regional.Member{}
	if c.Members != nil {
		for _, m := range c.Members() {
			members[m.Name] = m
		}
	}
	nodes := slices.AppendSeq(slices.Clone(living), maps.Keys(state.Reports))
	slices.SortFunc(nodes, func(a, b coordinator.Node) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Name, b.Name))
	})
	for _, node := range slices.Compact(nodes) {
		alive := slices.Contains(living, node)
		status := &weirv1.NodeStatus{Name: node.Name, Region: node.Region, Alive: &alive}
		if r, ok := state.Reports[node]; ok {
			status.LastReport = timestamppb.New(r.Seen)
		}
		if m, ok := members[node.Name]; ok {
			status.Version, status.Url = m.Version, m.URL
			status.UnsupportedPolicies = unsupported(set.Policies, m.Features)
		}
		response.Nodes = append(response.Nodes, status)
	}
	demand := state.Demand(living)
	for _, policy := range slices.Sorted(maps.Keys(state.Divisions)) {
		d := state.Divisions[policy]
		response.Policies = append(response.Policies, &weirv1.PolicyStatus{
			Policy: policy, Shares: d.Shares, Demand: demand[policy], Moved: timestamppb.New(d.Moved),
		})
	}
	return response, nil
}
