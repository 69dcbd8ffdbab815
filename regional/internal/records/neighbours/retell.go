package neighbours

import (
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/regional/internal/records/known"
)

const (
	catchUpEvery = time.Second
	forgetEvery  = 2 * time.Second
)

func (l *Link) startServing() {
	l.mu.Lock()
	defer l.mu.Unlock()

	if !l.serving && l.cfg.Work.Context().Err() == nil {
		l.serving = true
		l.cfg.Work.Go(l.serve)
	}
}

func (l *Link) stopIfIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.cfg.Sums.Empty() {
		l.serving = false
		clear(l.standing)
	}
	return !l.serving
}

// serve tells this node's sums again, and forgets old ones.
func (l *Link) serve() {
	for elapsed := catchUpEvery; l.cfg.Work.Sleep(catchUpEvery) && !l.stopIfIdle(); elapsed += catchUpEvery {
		background.Run(func() {
			nodes := l.listeners()
			l.retell(nodes, elapsed%retellEvery == 0)
			if elapsed%forgetEvery == 0 {
				l.forget(nodes)
			}
		})
	}
}

// retell sends all sums to the nodes that may lack some, or to all nodes.
func (l *Link) retell(nodes []string, toAll bool) {
	for _, node := range nodes {
		was := l.standingOf(node)
		if was == current && !toAll {
			continue
		}

		l.cfg.Work.Go(func() {
			probe := func() error { return l.charge(node, nil, catchUpEvery) }
			if was == behind && l.cfg.Self.Laggards.Watch(node, probe) != nil {
				return
			}
			l.setStanding(node, current) // first, so that no failure from now on is overlooked
			_ = l.send(node, l.cfg.Sums.Own())
		})
	}
}

// forget keeps this node's sums of nothing for longer while a node has yet to hear them.
func (l *Link) forget(nodes []string) {
	l.mu.Lock()
	maps.DeleteFunc(l.standing, func(node string, _ standing) bool { return !slices.Contains(nodes, node) })
	l.mu.Unlock()

	ownFor := known.EmptyFor
	if slices.ContainsFunc(nodes, func(node string) bool { return l.standingOf(node) == behind }) {
		ownFor = known.ToldFor
	}
	l.cfg.Sums.Forget(ownFor, !l.cfg.CopiesAnswer())
}
