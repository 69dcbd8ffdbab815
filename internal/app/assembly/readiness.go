package app

import (
	"context"
	"errors"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/gossip"
	"github.com/weirhq/weir/internal/node/follow"
)

var errUnannounced = errors.New("this node is announcing itself to the cluster")

// readiness waits for the seeds to know this node, so that a rolling restart does not stop the next one too early.
func (c *RegionalConfig) readiness(f *follow.Follower, g *gossip.Gossip, gate *redisGate) func() error {
	return func() error {
		if err := gate.ready(); err != nil {
			return err
		}
		if c.besideCoordinator && f.Heard() && f.Limiter.Index() == nil {
			return errNoPoliciesYet
		}
		if err := f.Ready(); err != nil || g.Announced() {
			return err
		}
		return errUnannounced
	}
}

var errMigrating = errors.New("the migration of the database has not finished; the log has the cause")

// readiness waits for the migration of weir serve, since commands need the new schema and the first token.
func (c *CoordinatorConfig) readiness(database *databaseWatch) func() error {
	return func() error {
		if err := database.ready(); err != nil || !c.migrating.Load() {
			return err
		}
		return errMigrating
	}
}

// announceWait bounds how long a node without policies stays hidden. Status and doctor see it only afterwards.
const announceWait = 5 * time.Second

// announce shows a serving node to the others once it has the policies that their calls refer to, if there are any.
// A node that the gate holds back stays hidden, since it would fail those calls.
func announce(ctx context.Context, g *gossip.Gossip, f *follow.Follower, gate *redisGate) {
	select {
	case <-ctx.Done():
		return
	case <-gate.opened:
	}
	for began := time.Now(); f.Limiter.Index() == nil && !f.Heard() && time.Since(began) < announceWait; {
		if !background.Sleep(ctx, 5*time.Millisecond) {
			return
		}
	}
	g.Announce()
}
