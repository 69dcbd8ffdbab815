package neighbours

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Changes are collected for minGather, or for gatherPerNode times the nodes, which bounds a node's calls per second.
const (
	minGather     = 5 * time.Millisecond
	gatherPerNode = time.Millisecond / 2
)

// message is the sums that go out together.
type message struct {
	sums []outage.Sum
	// told is closed once the neighbours have answered, failed or taken too long.
	told chan struct{}
}

// Told is the progress of a Tell. The zero value is complete.
type Told struct{ done <-chan struct{} }

// Await waits until the neighbours know the sums, or ctx ends.
func (t Told) Await(ctx context.Context) {
	if t.done == nil {
		return
	}
	select {
	case <-t.done:
	case <-ctx.Done():
	}
}

// Tell queues sums for all other nodes. Those of one call go out together.
func (l *Link) Tell(sums ...outage.Sum) Told {
	if len(sums) == 0 {
		return Told{}
	}
	for _, sum := range sums {
		l.cfg.Changed(sum.Key)
	}
	l.startServing()

	nodes := max(len(l.cfg.Self.Nodes()), len(l.cfg.Peers.Holders()))
	if nodes < 2 {
		return Told{}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == nil {
		l.next = &message{told: make(chan struct{})}
		l.cfg.Work.After(max(minGather, time.Duration(nodes)*gatherPerNode), l.sendNext)
	}
	l.next.sums = append(l.next.sums, sums...)
	return Told{l.next.told}
}

func (l *Link) sendNext() {
	l.mu.Lock()
	m := l.next
	l.next = nil
	l.mu.Unlock()
	defer close(m.told)

	sums := outage.Newest(m.sums)
	nearby := l.cfg.Self.Nodes()
	waiting, cancel := context.WithTimeout(context.Background(), Wait)
	defer cancel()

	background.Parallel(l.listeners(), func(_ int, node string) {
		send := func() { l.send(node, sums) }
		if !slices.Contains(nearby, node) || l.standingOf(node) == behind {
			l.cfg.Work.Go(send)
		} else if !l.cfg.Work.Await(waiting, send) {
			l.setStanding(node, behind)
		}
	})
}

// listeners returns the other nodes that read sums.
func (l *Link) listeners() []string {
	nodes := cluster.Without(l.cfg.Peers.Holders(), l.cfg.Self.Node)
	if l.cfg.Peers.KeepWholeSlots() {
		nodes = append(nodes, l.cfg.Self.Neighbours()...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// send gives sums to a node, which counts as behind if that fails.
func (l *Link) send(node string, sums []outage.Sum) {
	for some := range slices.Chunk(sums, outage.MaxCharges) {
		charges := make([]outage.Charge, len(some))
		for i := range some {
			charges[i] = outage.Charge{Key: some[i].Key, Sum: &some[i]}
		}

		if l.charge(node, charges, callTimeout) != nil {
			l.cfg.Metrics.Untold.Add(float64(len(some)))
			l.setStanding(node, behind)
			return
		}
	}
}

func (l *Link) charge(node string, charges []outage.Charge, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return l.cfg.Peers.Charge(ctx, node, charges)
}
