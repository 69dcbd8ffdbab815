package main

import (
	"context"
	"strings"
	"time"

	"github.com/weirhq/weir/quota"
)

// Scenarios in which regions are cut off, slow, lost or new.

func partition(ctx context.Context, c *cluster) {
	c.newCustomer(ctx, "Region cut off, `closed`", limit, quota.Closed).send(ctx, 300, c.nodes)
	for _, mode := range []string{quota.Local, quota.Open} {
		u := c.newCustomer(ctx, "Region cut off, `"+mode+"`", limit, mode)
		u.send(ctx, 300, c.nodes)
		u.maxOverspend = limit - 300
	}
	sleep(ctx, syncTime)
	c.Network.Cut("ap")
	for _, u := range c.customers {
		u.exhaust(ctx, c.nodes)
	}
	sleep(ctx, syncTime)
	c.Network.Heal()
	sleep(ctx, 2*syncTime)
	for _, u := range c.customers {
		u.exhaust(ctx, c.nodes)
	}
}

// longSilence hides a region that holds unsynced usage for so long that gossip drops it.
func longSilence(ctx context.Context, c *cluster) {
	u := c.newCustomer(ctx, "Region dropped by gossip, `closed`", limit, quota.Closed)
	u.send(ctx, 300, c.nodes)
	sleep(ctx, syncTime)
	c.Network.Cut("ap")
	silent := c.in("ap")
	u.exhaust(ctx, silent)
	for _, n := range silent {
		n.Pause()
	}
	c.nodes = c.in("us", "eu")
	c.awaitGossip(ctx)
	u.exhaust(ctx, c.nodes)

	c.Network.Heal()
	for _, n := range silent {
		n.Resume()
	}
	c.nodes = append(c.nodes, silent...)
	c.awaitGossip(ctx)
	sleep(ctx, syncTime)
	u.exhaust(ctx, c.nodes)
}

// lateReplies lets the home region decide checks whose answers arrive after the timeout. None may be billed twice.
func lateReplies(ctx context.Context, c *cluster) {
	u := c.newCustomer(ctx, "Replies between regions 2 s late", limit, quota.Open)
	u.send(ctx, limit-2, c.nodes)
	sleep(ctx, syncTime)
	u.maxOverspend, u.maxUnbilled = 2*2, 2 // two other regions, with two units left
	c.Network.Stall(2 * time.Second)
	pace(ctx, 2, 100, func(i int) { u.check(ctx, c.nodes[2*i]) })
	c.Network.Heal()
	sleep(ctx, 2*syncTime)
	u.exhaust(ctx, c.nodes)
}

func missedGrant(ctx context.Context, c *cluster) {
	u := c.newCustomer(ctx, "Region misses a grant", limit-100, quota.Closed)
	u.exhaust(ctx, c.nodes)
	sleep(ctx, reportTime)
	c.Network.Cut("ap")
	out, err := c.Command(ctx, "grant", u.plan, "tenant=acme", "--amount", "100", "--id", "order").CombinedOutput()
	c.expect(err == nil && strings.Contains(string(out), "no answer from ap;"), "grant: %s", out)
	u.limit += 100
	c.Network.Heal()
	c.expect(poll(ctx, reportTime, func() bool { return u.check(ctx, c.in("ap")[0]).GetAllowed() }), "ap did not learn of the grant")
	u.exhaust(ctx, c.nodes)
}

func regionLost(ctx context.Context, c *cluster) {
	const unsynced = 5
	u := c.newCustomer(ctx, "Region lost for good", limit, quota.Open)
	u.maxOverspend, u.maxUnbilled = unsynced, unsynced
	u.send(ctx, 300, c.in("ap"))
	sleep(ctx, syncTime)
	u.send(ctx, unsynced, c.in("ap"))
	c.killNodes("ap-1", "ap-2")
	c.stores["ap"].Kill()
	u.exhaust(ctx, c.nodes)
}

func regionNew(ctx context.Context, c *cluster) {
	u := c.newCustomer(ctx, "Region added", limit, quota.Open)
	u.maxOverspend = uncompared
	u.exhaust(ctx, c.nodes)
	c.addRegions(ctx, "sa")
	c.must(c.apply(ctx, u.plan, limit, quota.Open)) // returns when the new nodes have the policy
	u.exhaust(ctx, c.in("sa"))
}
