package quotas

import (
	"fmt"
	"strconv"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/quota"
)

// Scenarios in which a Redis, a node or PostgreSQL fails.

// redisEmptied includes the worst case: a customer who has nothing left and keeps calling at full speed.
func redisEmptied(c *cluster, title string, regions ...string) {
	half := c.newCustomer(title+", quota half used", limit, quota.Open)
	half.send(limit/2, c.Nodes)
	spent := c.newCustomer(title+", quota used up", limit, quota.Open)
	spent.maxOverspend = uncompared * int64(len(regions))
	spent.exhaust(c.Nodes)
	c.Sleep(reportTime)
	for _, region := range regions {
		c.redis(region, "FLUSHALL")
	}
	spent.exhaust(c.Nodes)
	c.Send(lab.AtRate(30, 10), func(i int) { half.check(c.Nodes[i%len(c.Nodes)]) })
	half.exhaust(c.Nodes)
}

// staleReplica restarts a Redis from an old snapshot, which is what a lagging replica holds.
func staleReplica(c *cluster) {
	const lost = 100
	u := c.newCustomer("Redis loses its last 100 writes", limit, quota.Closed)
	u.maxOverspend = lost
	u.maxUnbilled = lost
	u.send(300, c.Nodes)
	c.redis("eu", "SAVE")
	u.send(lost, c.In("eu"))
	c.Sleep(syncTime)
	c.store("eu").Kill()
	c.startRedis("eu")
	c.Sleep(syncTime)
	u.exhaust(c.Nodes)
}

func redisDown(c *cluster) {
	redisOutage(c, "Redis down", []string{quota.Closed, quota.Local, quota.Open},
		func() { c.redis("eu", "SAVE"); c.store("eu").Kill() }, func() { c.startRedis("eu") })
}

func redisHangs(c *cluster) {
	redisOutage(c, "Redis hangs", []string{quota.Open}, c.store("eu").Pause, c.store("eu").Resume)
}

// redisOutage sends 100 checks to a region without Redis when 50 units are left.
func redisOutage(c *cluster, title string, modes []string, begin, end func()) {
	for _, mode := range modes {
		u := c.newCustomer(fmt.Sprintf("%s, `%s`", title, mode), limit, mode)
		u.send(limit-50, c.Nodes)
		if mode == quota.Open {
			u.maxOverspend = 50
		}
	}
	c.Sleep(syncTime)
	begin()
	for _, u := range c.customers {
		before := c.count(unknownOutcomes)
		u.send(100, c.In("eu"))
		u.maxUnbilled = c.count(unknownOutcomes) - before
	}
	end()
	c.Sleep(2 * syncTime)
	c.exhaustAll()
}

// creditsWithoutRedis has customers with nothing but a grant, in a region whose Redis is emptied, and then down.
func creditsWithoutRedis(c *cluster) {
	const credits = 90
	buy := func(title string) *customer {
		u := c.newCustomer(title, 0, quota.Local)
		c.Weir("grant", u.plan, "tenant=acme", "--amount", strconv.Itoa(credits), "--id", u.plan)
		u.limit = credits
		return u
	}
	emptied := buy("Only credits, Redis emptied")
	down := buy("Only credits, Redis down, `local`")
	c.redis("eu", "FLUSHALL")
	c.Expect(emptied.check(c.In("eu")[0]).GetAllowed(), "the first check after the loss was denied")
	emptied.exhaust(c.In("eu"))
	c.Sleep(syncTime)
	c.store("eu").Kill()
	down.exhaust(c.In("eu"))
	c.startRedis("eu")
}

// nodeStopped stops a node that has admitted checks without Redis. The export must have them although Redis never does.
func nodeStopped(c *cluster) {
	u := c.newCustomer("Node stopped while its Redis is down", limit, quota.Open)
	victim := c.In("eu")[:1]
	c.store("eu").Kill()
	u.send(500, victim)
	u.maxUnbilled = c.count(unknownOutcomes)
	u.maxOverspend = u.maxUnbilled
	victim[0].Stop()
	c.killNodes(victim[0].Name)
	u.exhaust(c.In("us"))
}

// nodeKilled sends no check until the export is complete, so only a sweep of Redis can find the usage.
func nodeKilled(c *cluster) {
	u := c.newCustomer("Node killed with unreported usage", limit, quota.Open)
	victim := c.In("eu")[:1]
	u.send(1, victim)
	c.Sleep(syncTime)
	u.send(5, victim)
	c.killNodes(victim[0].Name)
	c.Expect(u.exported() < 6, "the node had no unreported usage")
	c.Expect(c.Poll(sweepTime, func() bool { return u.exported() == 6 }), "the dead node's usage was not reported")
	u.exhaust(c.Nodes)
}

func postgresGone(c *cluster) {
	u := c.newCustomer("PostgreSQL killed", limit, quota.Closed)
	postgres := c.Find("postgres")
	postgres.Kill()
	u.exhaust(c.Nodes)
	c.Sleep(reportTime)
	c.Must(postgres.Start())
	c.Await("PostgreSQL", func() bool { return c.Command(c.Ctx, "usage", "top").Run() == nil })
}
