package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/quota"
)

// laneKind separates calls by how long they may take, since a batch is answered as a whole.
type laneKind int

const (
	checkLane   laneKind = iota // answered within the store deadline
	updateLane                  // waits for a slow store
	decideLane                  // waits for other regions
	correctLane                 // waits for other regions several times
)

type laneID struct {
	region string
	kind   laneKind
}

// regionLane carries the calls of RegionService.
type regionLane = lane[*weirv1.RegionCall, *weirv1.RegionResult]

// call sends one call with the next batch of a lane, and waits for its result.
func (p *Client) call(ctx context.Context, id laneID, patience time.Duration, call *weirv1.RegionCall) (*weirv1.RegionResult, error) {
	p.mu.Lock()
	l := p.lanes[id]
	if l == nil {
		l = &regionLane{send: func(ctx context.Context, calls []*weirv1.RegionCall) ([]*weirv1.RegionResult, error) {
			return p.sendBatch(ctx, id.region, calls)
		}}
		p.lanes[id] = l
	}
	p.mu.Unlock()
	result, err := l.call(ctx, patience, call)
	if err = cmp.Or(err, fromFailure(result.GetFailure())); err != nil {
		return nil, err
	}
	return result, nil
}

func (p *Client) sendBatch(ctx context.Context, region string, calls []*weirv1.RegionCall) (results []*weirv1.RegionResult, err error) {
	err = p.anyNode(region, func(n *peerNode) error {
		m, err := n.region.Batch(ctx, &weirv1.BatchRequest{Calls: calls})
		results = m.GetResults()
		return err
	})
	return results, err
}

func toFailure(err error) *weirv1.CallFailure {
	return &weirv1.CallFailure{
		Message: strings.ToValidUTF8(err.Error(), "?"), NotApplied: errors.Is(err, quota.ErrNotApplied), Migrating: errors.Is(err, take.ErrMigrating),
	}
}

func fromFailure(f *weirv1.CallFailure) error {
	switch {
	case f == nil:
		return nil
	case f.GetMigrating():
		return fmt.Errorf("%w: %w", quota.ErrUnavailable, take.ErrMigrating)
	case f.GetNotApplied():
		return fmt.Errorf("%w: %w: %s", quota.ErrUnavailable, quota.ErrNotApplied, f.GetMessage())
	}
	return fmt.Errorf("%w: %s", quota.ErrUnavailable, f.GetMessage())
}
