package quotas

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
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
	{"redis-emptied", func(c *cluster) { redisEmptied(c, "One Redis emptied", "eu") }},
	{"all-emptied", func(c *cluster) { redisEmptied(c, "Every Redis emptied", "us", "eu", "ap") }},
	{"stale-replica", staleReplica},
	{"redis-down", redisDown},
	{"redis-hangs", redisHangs},
	{"credits", creditsWithoutRedis},
	{"node-stopped", nodeStopped},
	{"node-killed", nodeKilled},
	{"postgres-gone", postgresGone},
	{"restore", restoreDump},
	{"restore-customers", restoreCustomers},
	{"failover", lossyFailover},
	{"limit-lowered", limitLowered},
	{"corrections", corrections},
	{"billing-day", billingDay},
}

// limit is the quota of the fault scenarios.
const limit = 900

// uncompared is what a region admits by itself on a record that it may have lost.
const uncompared = limit / 100

func exact(c *cluster) {
	for _, size := range []int64{1, 10, 10_000} {
		c.newCustomer("No fault, one region", size, quota.Open).exhaust(c.In("eu"))
		c.newCustomer("No fault, all regions", size, quota.Open).exhaust(c.Nodes)
	}
}

// flood needs a machine that sustains its rate: a region that is starved of CPU counts as silent.
func flood(c *cluster) {
	for _, size := range []int64{1, 10, 10_000} {
		u := c.newCustomer(fmt.Sprintf("No fault, %d checks/s", c.floodRate), size, quota.Open)
		c.Send(lab.AtRate(int(size)+2*c.floodRate, c.floodRate), func(i int) { u.check(c.Nodes[i%len(c.Nodes)]) })
	}
}

// shortDeadline has callers whose deadline is one round trip. They retry as advised, and cannot reach the last two units.
func shortDeadline(c *cluster) {
	u := c.newCustomer("No fault, deadline of 100 ms", limit, quota.Open)
	u.deadline = 100 * time.Millisecond
	u.exhaust(c.Nodes)
	admitted := u.admitted.Load()
	c.Expect(admitted >= limit-2 && admitted <= limit, "admitted %d with the short deadline", admitted)
	u.deadline = patience
	u.exhaust(c.Nodes)
}

func limitLowered(c *cluster) {
	for _, used := range []int64{600, 1000} {
		u := c.newCustomer(fmt.Sprintf("Limit halved with %d used", used), 2*limit, quota.Open)
		u.send(int(used), c.Nodes)
		c.Sleep(syncTime)
		u.limit = limit
		u.maxOverspend = max(0, used-limit)
		c.Must(c.apply(u.plan, limit, quota.Open))
		u.exhaust(c.Nodes)
	}
}

// corrections sends each Refund and Settle to both nodes of a region, as a client's retry would.
func corrections(c *cluster) {
	u := c.newCustomer("Refund, and Settle 40 above the estimate", limit, quota.Open)
	checkedAt := u.check(c.Nodes[0]).GetCheckedAtMs()
	u.exhaust(c.Nodes)
	for _, n := range c.In("eu") {
		_, err := n.Refund(c.Ctx, &weirv1.RefundRequest{Attributes: u.attributes(), Cost: new(int64(30)), RequestId: "refund", CheckedAtMs: checkedAt})
		c.Must(err)
	}
	u.admitted.Add(-30)
	c.Sleep(syncTime)
	u.exhaust(c.In("ap"))
	c.Expect(u.admitted.Load() == limit, "admitted %d after the refund", u.admitted.Load())
	for _, n := range c.In("us") {
		_, err := n.Settle(c.Ctx, &weirv1.SettleRequest{Attributes: u.attributes(), Estimate: 1, Cost: 41, RequestId: "settle", CheckedAtMs: checkedAt})
		c.Must(err)
	}
	u.admitted.Add(40)
	u.maxOverspend = 40
	u.exhaust(c.Nodes)
}

// billingDay moves the billing day to 31, which must wait for the end of the period.
func billingDay(c *cluster) {
	u := c.newCustomer("Billing day changed", limit, quota.Open)
	u.exhaust(c.Nodes)
	out, err := c.Command(c.Ctx, "override", "set", u.plan, "acme", "--numbers", "resetDay=31,limit="+strconv.Itoa(limit)).CombinedOutput()
	c.Expect(err == nil && strings.Contains(string(out), "warning"), "override set did not warn: %s", out)
	c.Sleep(3 * time.Second)
	u.exhaust(c.Nodes)
}
