package neighbours

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Changes are collected for minGather, or for gatherPerNode times the nodes,
// so that a node makes at most 2,000 calls a second for them.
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

	if l.isAlone() {
		return Told{}
	}
	gather := l.gatherTime()

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == nil {
		l.next = &message{told: make(chan struct{})}
		l.cfg.Work.After(gather, l.sendNext)
	}
	l.next.sums = append(l.next.sums, sums...)
	return Told{l.next.told}
}

// TellTime is the longest wait for a Tell.
func (l *Link) TellTime() time.Duration { return l.gatherTime() + cluster.NeighbourWait }

func (l *Link) gatherTime() time.Duration {
	return max(minGather, time.Duration(l.nodes())*gatherPerNode)
}

func (l *Link) nodes() int { return max(len(l.cfg.Self.Nodes()), len(l.cfg.Peers.Holders())) }

// isAlone reports whether no other node reads sums.
func (l *Link) isAlone() bool {
	isOther := func(node string) bool { return node != l.cfg.Self.Node }
	return !l.cfg.Self.HasNeighbours() && !slices.ContainsFunc(l.cfg.Peers.Holders(), isOther)
}

func (l *Link) sendNext() {
	l.mu.Lock()
	m := l.next
	l.next = nil
	l.mu.Unlock()
	defer close(m.told)

	sums := outage.Newest(m.sums)
	nearby := l.cfg.Self.Nodes()
	var awaited []string
	for _, node := range l.listeners() {
		if slices.Contains(nearby, node) && l.standingOf(node) != behind {
			awaited = append(awaited, node)
		} else {
			l.cfg.Work.Go(func() { _ = l.send(node, sums) })
		}
	}

	laggards := &l.cfg.Self.Laggards
	laggards.Broadcast(context.Background(), l.cfg.Work, awaited, func(node string) error { return l.send(node, sums) })
	for _, node := range awaited {
		if laggards.Has(node) {
			l.setStanding(node, behind)
		}
	}
}

// listeners returns the other nodes of all regions, sorted.
func (l *Link) listeners() []string {
	nodes := cluster.Without(l.cfg.Peers.Holders(), l.cfg.Self.Node)
	slices.Sort(nodes)
	return nodes
}

// send gives sums to a node, which counts as behind if that fails.
func (l *Link) send(node string, sums []outage.Sum) error {
	for some := range slices.Chunk(sums, outage.MaxCharges) {
		charges := make([]outage.Charge, len(some))
		for i := range some {
			charges[i] = outage.Charge{Key: some[i].Key, Sum: &some[i]}
		}

		if err := l.charge(node, charges, callTimeout); err != nil {
			l.cfg.Metrics.Untold.Add(float64(len(some)))
			l.setStanding(node, behind)
			return err
		}
	}
	return nil
}

func (l *Link) charge(node string, charges []outage.Charge, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return l.cfg.Peers.Charge(ctx, node, charges)
}
