// Package feed decides what a coordinator sends to each node that follows it: first everything, then what has changed.
package feed

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirhq/weir/coordinator"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/control/blocklist"
	"github.com/weirhq/weir/internal/control/installation"
	"github.com/weirhq/weir/internal/control/recovery"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// Feed is the source of a coordinator's streams to nodes.
type Feed struct {
	Policies     *policystore.Store
	Shares       coordinator.Store
	Customers    directory.Feed
	Blocks       *blocklist.Store
	Installation installation.Store
	Recovery     *recovery.Review

	open sync.Map // *context.CancelCauseFunc of each stream
}

// Follower is a node that has opened a stream.
type Follower struct {
	Request *weirv1.FollowRequest
	// Features are those that it has announced, and Address is for the log.
	Features, Address string
	// Authorise fails once the stream's credentials are no longer valid.
	Authorise func(context.Context) error
}

// Follow sends what a node has to know: all of it, then what changed, else a
// heartbeat. Each time it reads anew, so a slow node gets the newest state and not
// the steps between. A policy without a share is not divided yet: its shares are even.
func (f *Feed) Follow(ctx context.Context, node Follower, send func(*weirv1.FollowResponse) error) error {
	region := node.Request.GetRegion()
	if region == "" {
		return fmt.Errorf("%w: region is missing; send the node's region", quota.ErrInvalid)
	}
	var (
		known     = position(node.Request.GetPosition())
		s         = stream{Feed: f, authorise: node.Authorise, cursor: policystore.Cursor{Head: policystore.Head{Position: known}}}
		policies  = policyFeed{store: f.Policies, installation: f.Installation, features: node.Features, region: region, address: node.Address}
		overrides = overrideFeed{store: f.Policies, older: !wire.Supports(node.Features, wire.FeatureSchedules)}
		regions   = regionFeed{store: f.Policies, region: region}
		shares    = shareFeed{store: f.Shares, region: region}
		customers = customerFeed{changes: f.Customers, store: f.Policies, asked: node.Request.GetDirectory()}
		blocks    = blockFeed{store: f.Blocks}
		copies    = f.newCopyFeed(node.Request)
		message   *weirv1.FollowResponse
	)
	s.more = func() bool { return message.GetDirectory().GetMore() || copies.more() }
	return s.run(ctx, func(ctx context.Context) error {
		message = &weirv1.FollowResponse{}
		for _, fill := range []func(context.Context, *weirv1.FollowResponse) error{
			policies.fill, overrides.fill, regions.fill, shares.fill, blocks.fill, customers.fill, copies.fill,
		} {
			if err := fill(ctx, message); err != nil {
				return err
			}
		}
		return nil
	}, func() error {
		if s.cursor.ID != known.ID {
			known = s.cursor.Position
			message.Position = positionMessage(known)
		}
		if update := message.GetDirectory(); update != nil {
			update.Position.History = positionMessage(known)
		}
		return send(message)
	})
}

// WatchTokens sends all tokens whenever they have changed, and otherwise a heartbeat, for as long as authorise succeeds.
func (f *Feed) WatchTokens(ctx context.Context, authorise func(context.Context) error, send func(*weirv1.WatchTokensResponse) error) error {
	var read, sent []byte
	s := stream{Feed: f, authorise: authorise}
	return s.run(ctx, func(ctx context.Context) error {
		tokens, err := f.Policies.Tokens(ctx)
		if err == nil {
			read, err = json.Marshal(append([]policystore.Token{}, tokens...))
		}
		return err
	}, func() error {
		message := &weirv1.WatchTokensResponse{}
		if !bytes.Equal(read, sent) {
			sent, message.Tokens = read, read
		}
		return send(message)
	})
}

func position(m *weirv1.HistoryPosition) policystore.Position {
	p := policystore.Position{ID: m.GetId()}
	if m.GetTime() != nil {
		p.Time = m.GetTime().AsTime()
	}
	return p
}

func positionMessage(p policystore.Position) *weirv1.HistoryPosition {
	m := &weirv1.HistoryPosition{Id: p.ID}
	if !p.Time.IsZero() {
		m.Time = timestamppb.New(p.Time)
	}
	return m
}
