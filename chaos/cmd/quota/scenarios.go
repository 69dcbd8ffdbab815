package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/harness"
	"github.com/weirhq/weir/quota"
)

var scenarios = []scenario{
	{"exact", exact},
	{"flood", flood},
	{"short-deadline", shortDeadline},
	{"partition", partition},
	{"long-silence", longSilence},
	{"late-replies", lateReplies},
	{"missed-grant", missedGrant},
	{"region-lost", regionLost},
	{"region-new", regionNew},
	{"add-region", addRegion},
	{"retire-region", retireRegion},
	{"redis-emptied", func(ctx context.Context, c *cluster) { redisEmptied(ctx, c, "One Redis emptied", "eu") }},
	{"all-emptied", func(ctx context.Context, c *cluster) { redisEmptied(ctx, c, "Every Redis emptied", "us", "eu", "ap") }},
	{"stale-replica", staleReplica},
	{"redis-down", redisDown},
	{"redis-hangs", redisHangs},
	{"credits", creditsWithoutRedis},
	{"node-stopped", nodeStopped},
	{"node-killed", nodeKilled},
	{"postgres-gone", postgresGone},
	{"restore", restoreDump},
	{"failover", lossyFailover},
	{"limit-lowered", limitLowered},
	{"corrections", corrections},
	{"billing-day", billingDay},
	{"older-node", olderNode},
}

// limit is the quota of the fault scenarios.
const limit = 900

// uncompared is what a region admits by itself on a record that it may have lost.
const uncompared = limit / 100

func exact(ctx context.Context, c *cluster) {
	for _, size := range []int64{1, 10, 10_000} {
		c.newCustomer(ctx, "No fault, one region", size, quota.Open).exhaust(ctx, c.in("eu"))
		c.newCustomer(ctx, "No fault, all regions", size, quota.Open).exhaust(ctx, c.nodes)
	}
}

// flood needs a machine that sustains its rate: a region that is starved of CPU counts as silent.
func flood(ctx context.Context, c *cluster) {
	floodRate, err := strconv.Atoi(cmp.Or(os.Getenv("FLOOD_RATE"), "3000"))
	if err != nil || floodRate < 1 {
		c.must(fmt.Errorf("FLOOD_RATE: %q is no number of checks a second; write for example 1000", os.Getenv("FLOOD_RATE")))
		return
	}
	for _, size := range []int64{1, 10, 10_000} {
		u := c.newCustomer(ctx, fmt.Sprintf("No fault, %d checks/s", floodRate), size, quota.Open)
		pace(ctx, int(size)+2*floodRate, floodRate, func(i int) { u.check(ctx, c.nodes[i%len(c.nodes)]) })
	}
}

// shortDeadline has callers whose deadline is one round trip. They retry as advised, and cannot reach the last two units.
func shortDeadline(ctx context.Context, c *cluster) {
	u := c.newCustomer(ctx, "No fault, deadline of 100 ms", limit, quota.Open)
	u.deadline = 100 * time.Millisecond
	u.exhaust(ctx, c.nodes)
	admitted := u.admitted.Load()
	c.expect(admitted >= limit-2 && admitted <= limit, "admitted %d with the short deadline", admitted)
	u.deadline = patience
	u.exhaust(ctx, c.nodes)
}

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

func limitLowered(ctx context.Context, c *cluster) {
	for _, used := range []int64{600, 1000} {
		u := c.newCustomer(ctx, fmt.Sprintf("Limit halved with %d used", used), 2*limit, quota.Open)
		u.send(ctx, int(used), c.nodes)
		sleep(ctx, syncTime)
		u.limit, u.maxOverspend = limit, max(0, used-limit)
		c.must(c.apply(ctx, u.plan, limit, quota.Open))
		u.exhaust(ctx, c.nodes)
	}
}

// corrections sends each Refund and Settle to both nodes of a region, as a client's retry would.
func corrections(ctx context.Context, c *cluster) {
	u := c.newCustomer(ctx, "Refund, and Settle 40 above the estimate", limit, quota.Open)
	checkedAt := u.check(ctx, c.nodes[0]).GetCheckedAtMs()
	u.exhaust(ctx, c.nodes)
	for _, n := range c.in("eu") {
		_, err := n.Refund(ctx, &weirv1.RefundRequest{Attributes: u.attributes(), Cost: new(int64(30)), RequestId: "refund", CheckedAtMs: checkedAt})
		c.must(err)
	}
	u.admitted.Add(-30)
	sleep(ctx, syncTime)
	u.exhaust(ctx, c.in("ap"))
	c.expect(u.admitted.Load() == limit, "admitted %d after the refund", u.admitted.Load())
	for _, n := range c.in("us") {
		_, err := n.Settle(ctx, &weirv1.SettleRequest{Attributes: u.attributes(), Estimate: 1, Cost: 41, RequestId: "settle", CheckedAtMs: checkedAt})
		c.must(err)
	}
	u.admitted.Add(40)
	u.maxOverspend = 40
	u.exhaust(ctx, c.nodes)
}

// billingDay moves the billing day to 31, which must wait for the end of the period.
func billingDay(ctx context.Context, c *cluster) {
	u := c.newCustomer(ctx, "Billing day changed", limit, quota.Open)
	u.exhaust(ctx, c.nodes)
	out, err := c.Command(ctx, "override", "set", u.plan, "acme", "--numbers", "resetDay=31,limit="+strconv.Itoa(limit)).CombinedOutput()
	c.expect(err == nil && strings.Contains(string(out), "warning"), "override set did not warn: %s", out)
	sleep(ctx, 3*time.Second)
	u.exhaust(ctx, c.nodes)
}

func olderNode(ctx context.Context, c *cluster) {
	old, err := c.StartNode(ctx, harness.ServerOptions{Name: "eu-old", Region: "eu", Binary: c.released}, c.stores["eu"].Addr, c.coordinator)
	if err != nil {
		c.fail(err)
		return
	}
	c.addNode(old)
	c.awaitGossip(ctx)
	err = c.apply(ctx, "early", limit, quota.Open)
	c.expect(err != nil && strings.Contains(err.Error(), "eu-old"), "the quota was not refused because of the older node: %v", err)
	c.killNodes("eu-old")
	c.await(ctx, "the quota to be accepted", func() bool { return c.apply(ctx, "early", limit, quota.Open) == nil })
	c.newCustomer(ctx, "Quota refused until an older node stops", limit, quota.Open).exhaust(ctx, c.nodes)
}
