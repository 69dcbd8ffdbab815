package feed

import (
	"context"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/control/recovery"
	"github.com/weirhq/weir/policystore"
)

// copyFeed has a node keep its customers and blocks aside while a loss of changes awaits review.
type copyFeed struct {
	store *policystore.Store
	// unverified is the position with which the node connected, until the first message.
	unverified *weirv1.HistoryPosition
	keeps      bool
	// trail is nil unless the node has asked for it.
	trail *recovery.Trail
}

func (f *Feed) newCopyFeed(r *weirv1.FollowRequest) *copyFeed {
	copies := &copyFeed{store: f.Policies, unverified: r.GetPosition(), keeps: r.GetHasCopy()}
	if r.GetTrailAfter() != nil {
		copies.trail = f.Recovery.Trail(r.GetTrailAfter().AsTime())
	}
	return copies
}

func (f *copyFeed) more() bool { return f.keeps && f.trail != nil && f.trail.More() }

// fill adds an order to keep or drop the copy to a message, and the next steps of its trail.
func (f *copyFeed) fill(ctx context.Context, m *weirv1.FollowResponse) error {
	lost := false
	if f.unverified.GetId() != "" {
		held, err := holds(ctx, f.store, f.unverified)
		if err != nil {
			return err
		}
		lost, f.unverified = !held, nil
	}
	if !lost && !f.keeps {
		return nil
	}
	restore, err := f.store.Restore(ctx)
	m.KeepCopy, m.DropCopy = restore != nil && !f.keeps, restore == nil && f.keeps
	f.keeps = restore != nil
	if err == nil && f.keeps && f.trail != nil {
		m.Trail, err = f.trail.Next(ctx)
	}
	return err
}

// holds reports whether the database's history contains a position.
func holds(ctx context.Context, store *policystore.Store, p *weirv1.HistoryPosition) (bool, error) {
	var cursor policystore.Cursor
	if _, err := store.Advance(ctx, &cursor); err != nil || cursor.ID == "" {
		return false, err
	}
	cursor.Position = position(p)
	return store.Advance(ctx, &cursor)
}
