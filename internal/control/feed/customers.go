package feed

import (
	"context"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/policystore"
)

// customerFeed is one node's position in the customer directory.
type customerFeed struct {
	changes directory.Feed
	store   *policystore.Store
	// asked is where the node was when it connected. It is nil for an older node, which is sent nothing.
	asked *weirv1.DirectoryPosition

	started  bool
	position int64
	// loadHead is the directory's head when the whole load began. Earlier deletions do not concern that copy.
	loadHead int64
}

// fill adds the next page of changes to a message. The first message always gets one.
func (f *customerFeed) fill(ctx context.Context, m *weirv1.FollowResponse) (err error) {
	if f.asked == nil {
		return nil
	}
	first := !f.started
	f.started = true
	if first {
		if f.position, err = f.resumeAt(ctx); err != nil {
			return err
		}
	}
	whole := first && f.position == 0
	page, err := f.changes.Changes(ctx, f.position)
	if err == nil && !whole && (f.position > page.Head || page.Horizon > max(f.position, f.loadHead)) {
		whole = true
		page, err = f.changes.Changes(ctx, 0)
	}
	if err != nil || !first && !whole && page.Position == f.position {
		return err
	}
	f.position = page.Position
	if whole {
		f.loadHead = page.Head
	}
	m.Directory = &weirv1.DirectoryUpdate{Whole: whole, Unabridged: true, More: page.Position < page.Head, Position: &weirv1.DirectoryPosition{Change: page.Position}}
	for _, c := range page.Changes {
		record, err := wire.DirectoryRecord(c.Record)
		if err != nil {
			return err
		}
		m.Directory.Records = append(m.Directory.Records, record)
	}
	return nil
}

// resumeAt returns the node's position if its copy is complete and the database still has the history that led to it, and otherwise 0.
func (f *customerFeed) resumeAt(ctx context.Context) (int64, error) {
	history := f.asked.GetHistory()
	if f.asked.GetChange() <= 0 || history.GetId() == "" || f.asked.GetAbridged() {
		return 0, nil
	}
	if held, err := holds(ctx, f.store, history); !held {
		return 0, err
	}
	return f.asked.GetChange(), nil
}
