package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/weirhq/weir/quota"
)

// Scenarios in which a Redis, a node or PostgreSQL fails.

// redisEmptied includes the worst case: a customer who has nothing left and keeps calling at full speed.
func redisEmptied(ctx context.Context, c *cluster, title string, regions ...string) {
	half := c.newCustomer(ctx, title+", quota half used", limit, quota.Open)
	half.send(ctx, limit/2, c.nodes)
	spent := c.newCustomer(ctx, title+", quota used up", limit, quota.Open)
	spent.maxOverspend = uncompared * int64(len(regions))
	spent.exhaust(ctx, c.nodes)
	sleep(ctx, reportTime)
	for _, region := range regions {
		c.redis(ctx, region, "FLUSHALL")
	}
	spent.exhaust(ctx, c.nodes)
	pace(ctx, 30, 10, func(i int) { half.check(ctx, c.nodes[i%len(c.nodes)]) })
	half.exhaust(ctx, c.nodes)
}

// staleReplica restarts a Redis from an old snapshot, which is what a lagging replica holds.
func staleReplica(ctx context.Context, c *cluster) {
	const lost = 100
	u := c.newCustomer(ctx, "Redis loses its last 100 writes", limit, quota.Closed)
	u.maxOverspend, u.maxUnbilled = lost, lost
	u.send(ctx, 300, c.nodes)
	c.redis(ctx, "eu", "SAVE")
	u.send(ctx, lost, c.in("eu"))
	sleep(ctx, syncTime)
	c.stores["eu"].Kill()
	c.startRedis(ctx, "eu")
	sleep(ctx, syncTime)
	u.exhaust(ctx, c.nodes)
}

func redisDown(ctx context.Context, c *cluster) {
	redisOutage(ctx, c, "Redis down", []string{quota.Closed, quota.Local, quota.Open},
		func() { c.redis(ctx, "eu", "SAVE"); c.stores["eu"].Kill() }, func() { c.startRedis(ctx, "eu") })
}

func redisHangs(ctx context.Context, c *cluster) {
	redisOutage(ctx, c, "Redis hangs", []string{quota.Open}, c.stores["eu"].Pause, c.stores["eu"].Resume)
}

// redisOutage sends 100 checks to a region without Redis when 50 units are left.
func redisOutage(ctx context.Context, c *cluster, title string, modes []string, begin, end func()) {
	for _, mode := range modes {
		u := c.newCustomer(ctx, fmt.Sprintf("%s, `%s`", title, mode), limit, mode)
		u.send(ctx, limit-50, c.nodes)
		if mode != quota.Closed {
			u.maxOverspend = 50
		}
	}
	sleep(ctx, syncTime)
	begin()
	for _, u := range c.customers {
		before := c.count(ctx, unknownOutcomes)
		u.send(ctx, 100, c.in("eu"))
		u.maxUnbilled = c.count(ctx, unknownOutcomes) - before
	}
	end()
	sleep(ctx, 2*syncTime)
	for _, u := range c.customers {
		u.exhaust(ctx, c.nodes)
	}
}

// creditsWithoutRedis has customers with nothing but a grant, in a region whose Redis is emptied, and then down.
func creditsWithoutRedis(ctx context.Context, c *cluster) {
	const credits = 90
	buy := func(title string) *customer {
		u := c.newCustomer(ctx, title, 0, quota.Local)
		c.output(c.Command(ctx, "grant", u.plan, "tenant=acme", "--amount", strconv.Itoa(credits), "--id", u.plan))
		u.limit = credits
		return u
	}
	emptied, down := buy("Only credits, Redis emptied"), buy("Only credits, Redis down, `local`")
	c.redis(ctx, "eu", "FLUSHALL")
	c.expect(emptied.check(ctx, c.in("eu")[0]).GetAllowed(), "the first check after the loss was denied")
	emptied.exhaust(ctx, c.in("eu"))
	sleep(ctx, syncTime)
	c.stores["eu"].Kill()
	down.exhaust(ctx, c.in("eu"))
	c.startRedis(ctx, "eu")
}

// nodeStopped stops a node that has admitted checks without Redis. The export must have them although Redis never does.
func nodeStopped(ctx context.Context, c *cluster) {
	u := c.newCustomer(ctx, "Node stopped while its Redis is down", limit, quota.Open)
	victim := c.in("eu")[:1]
	c.stores["eu"].Kill()
	u.send(ctx, 500, victim)
	u.maxUnbilled = c.count(ctx, unknownOutcomes)
	u.maxOverspend = u.maxUnbilled
	victim[0].Stop()
	c.killNodes(victim[0].Name)
	u.exhaust(ctx, c.in("us"))
}

// nodeKilled sends no check until the export is complete, so only a sweep of Redis can find the usage.
func nodeKilled(ctx context.Context, c *cluster) {
	u := c.newCustomer(ctx, "Node killed with unreported usage", limit, quota.Open)
	victim := c.in("eu")[:1]
	u.send(ctx, 1, victim)
	sleep(ctx, syncTime)
	u.send(ctx, 5, victim)
	c.killNodes(victim[0].Name)
	c.expect(u.exported(ctx) < 6, "the node had no unreported usage")
	c.expect(poll(ctx, sweepTime, func() bool { return u.exported(ctx) == 6 }), "the dead node's usage was not reported")
	u.exhaust(ctx, c.nodes)
}

func postgresGone(ctx context.Context, c *cluster) {
	u := c.newCustomer(ctx, "PostgreSQL killed", limit, quota.Closed)
	postgres, err := c.Process("postgres")
	if err != nil {
		c.fail(err)
		return
	}
	postgres.Kill()
	u.exhaust(ctx, c.nodes)
	sleep(ctx, reportTime)
	c.must(postgres.Start())
	c.await(ctx, "PostgreSQL", func() bool { return c.Command(ctx, "usage", "top").Run() == nil })
}
