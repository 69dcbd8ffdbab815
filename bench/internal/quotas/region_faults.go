package quotas

import (
	"strings"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/quota"
)

// Scenarios in which regions are cut off, slow, lost or new.

func partition(c *cluster) {
	c.newCustomer("Region cut off, `closed`", limit, quota.Closed).send(300, c.Nodes)
	for _, mode := range []string{quota.Local, quota.Open} {
		u := c.newCustomer("Region cut off, `"+mode+"`", limit, mode)
		u.send(300, c.Nodes)
		u.maxOverspend = limit - 300
	}
	c.Sleep(syncTime)
	c.Network.Cut("ap")
	c.exhaustAll()
	c.Sleep(syncTime)
	c.Network.Heal()
	c.Sleep(2 * syncTime)
	c.exhaustAll()
}

// longSilence hides a region that holds unsynced usage for so long that gossip drops it.
func longSilence(c *cluster) {
	u := c.newCustomer("Region dropped by gossip, `closed`", limit, quota.Closed)
	u.send(300, c.Nodes)
	c.Sleep(syncTime)
	c.Network.Cut("ap")
	silent := c.In("ap")
	u.exhaust(silent)
	for _, n := range silent {
		n.Pause()
	}
	c.Nodes = c.In("us", "eu")
	c.AwaitGossip()
	u.exhaust(c.Nodes)

	c.Network.Heal()
	for _, n := range silent {
		n.Resume()
	}
	c.Nodes = append(c.Nodes, silent...)
	c.AwaitGossip()
	c.Sleep(syncTime)
	u.exhaust(c.Nodes)
}

// lateReplies lets the home region decide checks whose answers arrive after the timeout. None may be billed twice.
func lateReplies(c *cluster) {
	u := c.newCustomer("Replies between regions 2 s late", limit, quota.Open)
	u.send(limit-2, c.Nodes)
	c.Sleep(syncTime)
	u.maxOverspend = 2 * 2 // two other regions, with two units left
	u.maxUnbilled = 2
	c.Network.Stall(2 * time.Second)
	c.Send(lab.AtRate(2, 100), func(i int) { u.check(c.Nodes[2*i]) })
	c.Network.Heal()
	c.Sleep(2 * syncTime)
	u.exhaust(c.Nodes)
}

func missedGrant(c *cluster) {
	u := c.newCustomer("Region misses a grant", limit-100, quota.Closed)
	u.exhaust(c.Nodes)
	c.Sleep(reportTime)
	c.Network.Cut("ap")
	out, err := c.Command(c.Ctx, "grant", u.plan, "tenant=acme", "--amount", "100", "--id", "order").CombinedOutput()
	c.Expect(err == nil && strings.Contains(string(out), "no answer from ap;"), "grant: %s", out)
	u.limit += 100
	c.Network.Heal()
	c.Expect(c.Poll(reportTime, func() bool { return u.check(c.In("ap")[0]).GetAllowed() }), "ap did not learn of the grant")
	u.exhaust(c.Nodes)
}

func regionLost(c *cluster) {
	const unsynced = 5
	u := c.newCustomer("Region lost for good", limit, quota.Open)
	u.maxOverspend = unsynced
	u.maxUnbilled = unsynced
	u.send(300, c.In("ap"))
	c.Sleep(syncTime)
	u.send(unsynced, c.In("ap"))
	c.killNodes("ap-1", "ap-2")
	c.store("ap").Kill()
	u.exhaust(c.Nodes)
}

func regionNew(c *cluster) {
	u := c.newCustomer("Region added", limit, quota.Open)
	u.maxOverspend = uncompared
	u.exhaust(c.Nodes)
	c.AddRegions("sa")
	c.Must(c.apply(u.plan, limit, quota.Open)) // returns when the new nodes have the policy
	u.exhaust(c.In("sa"))
}
