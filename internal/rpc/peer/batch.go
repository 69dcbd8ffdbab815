package peer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/background"
	"github.com/weirhq/weir/quota"
)

const (
	// batchGap is the shortest time between two batches of a lane. The first call after a pause leaves at once.
	batchGap = 2 * time.Millisecond
	// batchSize keeps the first call of a batch from waiting long for the last.
	batchSize = 250
	// minBatchTimeout keeps a caller's short deadline from closing the connection.
	minBatchTimeout = 2 * quota.DefaultBorrowWait
)

// laneKind separates calls by how long they may take, since a batch is answered as a whole.
type laneKind int

const (
	checkLane  laneKind = iota // answered within the store deadline
	updateLane                 // waits for a slow store
	decideLane                 // waits for other regions
)

type laneID struct {
	region string
	kind   laneKind
}

// lane collects the calls to one region. Client.mu guards it.
type lane struct {
	open     *batch
	lastSent time.Time
}

type batch struct {
	calls    []*weirv1.RegionCall
	deadline time.Time

	done    chan struct{}
	results []*weirv1.RegionResult
	err     error
}

var errIncomplete = errors.New("the other region's answer is incomplete")

// call sends one call with the next batch of a lane, and waits for its result.
func (p *Client) call(ctx context.Context, id laneID, call *weirv1.RegionCall) (*weirv1.RegionResult, error) {
	b, i := p.enqueue(ctx, id, call)
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-b.done:
	}
	if b.err != nil {
		return nil, b.err
	}
	switch f := b.results[i].GetFailure(); {
	case f == nil:
		return b.results[i], nil
	case f.GetNotApplied():
		return nil, fmt.Errorf("%w: %w: %s", quota.ErrUnavailable, quota.ErrNotApplied, f.GetMessage())
	default:
		return nil, fmt.Errorf("%w: %s", quota.ErrUnavailable, f.GetMessage())
	}
}

func (p *Client) enqueue(ctx context.Context, id laneID, call *weirv1.RegionCall) (b *batch, index int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.lanes[id]
	if l == nil {
		l = &lane{}
		p.lanes[id] = l
	}
	if b = l.open; b == nil || len(b.calls) == batchSize {
		b = &batch{done: make(chan struct{}), deadline: time.Now().Add(minBatchTimeout)}
		l.open = b
		// The batch appears in the trace of its first call.
		time.AfterFunc(batchGap-time.Since(l.lastSent), func() { p.send(context.WithoutCancel(ctx), id.region, l, b) })
	}
	if deadline, ok := ctx.Deadline(); ok && deadline.After(b.deadline) {
		b.deadline = deadline
	}
	b.calls = append(b.calls, call)
	return b, len(b.calls) - 1
}

func (p *Client) send(ctx context.Context, region string, l *lane, b *batch) {
	p.mu.Lock()
	if l.lastSent = time.Now(); l.open == b {
		l.open = nil
	}
	p.mu.Unlock()
	defer close(b.done)
	defer background.Recover()
	b.err = background.ErrPanic // unless the call below returns
	ctx, cancel := context.WithDeadline(ctx, b.deadline)
	defer cancel()
	b.err = p.anyNode(region, func(n *peerNode) error {
		if !n.legacy.Load() {
			m, err := n.region.Batch(ctx, &weirv1.BatchRequest{Calls: b.calls})
			if b.results = m.GetResults(); connect.CodeOf(err) != connect.CodeUnimplemented {
				return err
			}
		}
		n.probe() // notices an upgrade
		b.results = runCalls(ctx, b.calls, func(ctx context.Context, call *weirv1.RegionCall) (*weirv1.RegionResult, error) {
			return p.runLegacy(ctx, n, call)
		})
		return nil
	})
	if b.err == nil && len(b.results) != len(b.calls) {
		b.err = errIncomplete
	}
}

// runLegacy makes a call through PeerService, for a node without RegionService.
func (p *Client) runLegacy(ctx context.Context, n *peerNode, call *weirv1.RegionCall) (*weirv1.RegionResult, error) {
	switch c := call.GetCall().(type) {
	case *weirv1.RegionCall_Take:
		m, err := n.peer.Take(ctx, c.Take)
		return &weirv1.RegionResult{Result: &weirv1.RegionResult_Take{Take: m}}, err
	case *weirv1.RegionCall_Give:
		m, err := n.peer.Give(ctx, c.Give)
		return &weirv1.RegionResult{Result: &weirv1.RegionResult_Give{Give: m}}, err
	case *weirv1.RegionCall_Transfer:
		m, err := n.peer.Lend(ctx, toLoan(fromTransfer(c.Transfer).Loan()))
		level := &weirv1.Level{Moved: m.GetMoved(), Left: m.GetLeft(), Share: 1 / float64(len(p.Regions()))}
		return &weirv1.RegionResult{Result: &weirv1.RegionResult_Level{Level: level}}, err
	case *weirv1.RegionCall_FreeNewest:
		return &weirv1.RegionResult{Result: &weirv1.RegionResult_Freed{Freed: false}}, nil
	}
	return nil, errUnknownCall
}
