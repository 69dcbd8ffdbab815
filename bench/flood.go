package main

import (
	"fmt"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
)

const (
	// A flood on so many connections must leave the limits exact. Of a larger one, under 1 % may pass.
	exactConnections = 1000
	manyConnections  = 4000
	floodTime        = 10 * time.Second
	allowedGuesses   = 5

	// billingTime is how soon usage must reach an export.
	billingTime = 30 * time.Second
)

// floodLimit is the policy that must stop the flood.
type floodLimit struct {
	fields           string
	burst, perSecond int
}

var (
	floodBucket  = floodLimit{`key: apiKey, limit: "60/min, burst 20", onStoreFailure: local`, 20, 1}
	floodAddress = floodLimit{`key: ip, limit: "60/min, burst 20", onStoreFailure: local`, 20, 1}
	floodLog     = floodLimit{`key: apiKey, algorithm: sliding-log, limit: 30/5min, onStoreFailure: local`, 30, 0}
	floodSlots   = floodLimit{`key: apiKey, algorithm: concurrency, limit: 30, lease: 5m, onStoreFailure: local`, 30, 0}
	floodQuota   = floodLimit{`key: apiKey, algorithm: quota, limit: 30, period: month, onStoreFailure: open`, 30, 0}
	floodPlan    = floodLimit{`key: apiKey, algorithm: quota, limit: 30, period: month, onStoreFailure: local`, 30, 0}
)

func (l floodLimit) policies() string {
	return `policies:
- { id: limit, match: { route: /items }, ` + l.fields + ` }
- { id: bill, match: { route: /items }, key: apiKey, algorithm: quota, limit: 1000000, period: month, onStoreFailure: open }
- { id: login, match: { route: /login }, key: ip, algorithm: sliding-log, limit: 5/15min, onStoreFailure: closed }
`
}

// flood is one row of the table.
type flood struct {
	name         string
	gateway      gateway
	connections  int
	inventedKeys bool
	limit        floodLimit
	layout       lab.Layout
	allRegions   bool // otherwise the gateway calls the first region only
	redisDead    bool
	smallNode    bool
	nodeHangs    bool // the first one, after a third of the flood
	oneAddress   bool // a TCP balancer stands between the gateway and the nodes
	warmedUp     bool // otherwise the flood is the gateway's first traffic
}

func plainFlood(g gateway, connections int) flood {
	return flood{name: fmt.Sprint(g.name, ", ", connections), gateway: g, connections: connections, limit: floodBucket, layout: oneRegion(1)}
}

func floods() (all []flood) {
	threeRegions := inRegions(3)
	threeRegions.Nodes = 1
	for _, connections := range []int{exactConnections, manyConnections} {
		for _, g := range gateways {
			all = append(all, plainFlood(g, connections))
		}
		vary := func(name string, change func(*flood)) {
			f := plainFlood(nginxGateway, connections)
			f.name += ", " + name
			f.warmedUp = connections == manyConnections
			change(&f)
			all = append(all, f)
		}
		if connections == manyConnections {
			vary("warmed up", func(*flood) {})
		}
		vary("sliding log", func(f *flood) { f.limit = floodLog })
		vary("concurrency", func(f *flood) { f.limit = floodSlots })
		vary("open quota", func(f *flood) { f.limit = floodQuota })
		vary("local quota", func(f *flood) { f.limit = floodPlan })
		vary("local quota, four nodes, Redis dead", func(f *flood) {
			f.limit = floodPlan
			f.layout.Nodes = 4
			f.redisDead = true
		})
		vary("invented API keys", func(f *flood) {
			f.inventedKeys = true
			f.limit = floodAddress
		})
		vary("four nodes", func(f *flood) { f.layout.Nodes = 4 })
		vary("one of three regions", func(f *flood) { f.layout = threeRegions })
		vary("all of three regions", func(f *flood) {
			f.layout = threeRegions
			f.allRegions = true
		})
		vary("Redis dead", func(f *flood) { f.redisDead = true })
		vary("256 MiB", func(f *flood) { f.smallNode = true })
	}

	for _, g := range []gateway{nginxGateway, caddyGateway, haproxyGateway, envoyGateway} {
		f := plainFlood(g, exactConnections)
		f.name += ", one of two nodes hangs"
		f.layout.Nodes = 2
		f.nodeHangs = true
		all = append(all, f)
	}
	return all
}

// floodsAtOneAddress have nodes that cannot resume each other's TLS sessions, of which nginx keeps
// one for each address.
func floodsAtOneAddress() (all []flood) {
	for _, connections := range []int{exactConnections, manyConnections} {
		f := plainFlood(nginxGateway, connections)
		f.name += ", two nodes at one address"
		f.layout.Nodes = 2
		f.oneAddress = true
		f.warmedUp = connections == manyConnections
		all = append(all, f)
	}
	return all
}

// playFloods prints the tables of docs/chaos.md#floods. Each row has servers of its own.
func playFloods(t *lab.Trial, flags *lab.Flags) {
	weir := flags.Weir()
	selects := flags.Only()
	loginApp := flags.String("login-app", "bin/login", "binary of examples/login")
	duration := flags.Duration("duration", floodTime, "length of each flood")
	atOneAddress := flags.Bool("one-address", false, "play only the floods through nginx with two nodes at one address")
	flags.Parse()
	t.Expect(*duration >= time.Second && *duration <= 30*time.Second, "-duration is %s; use 1s to 30s, in which the other customers stay within their limits", duration)
	row := floodTable(t)

	all := floods()
	if *atOneAddress {
		all = floodsAtOneAddress()
	}
	for _, f := range all {
		if selects(f.name) {
			f.run(t, *weir, *duration, row)
		}
	}
	if selects(loginFloodName) && !*atOneAddress {
		t.Run(loginFloodName, func(t *lab.Trial) { playLoginFlood(t, *weir, *loginApp, *duration) })
	}
}

func floodTable(t *lab.Trial) lab.Table {
	return t.Table("gateway, connections", "flood: sent|%d", "flood: reached the app|%d", "limit|%d", "guesses|%d", "honest: refused|%d", "honest: p99 (ms)|%.0f",
		"unbilled|%d", "scripts per check|%.3f", "node: peak RSS (MiB)|%d")
}

// run plays the flood on servers of its own.
func (f flood) run(t *lab.Trial, weir string, duration time.Duration, row lab.Table) {
	f.layout.Policies = f.limit.policies()
	f.layout.Secure = true
	t.Run(f.name, func(t *lab.Trial) { f.play(lab.Start(t, weir, managed(f.layout)), duration, row) })
}

func (f flood) play(c *lab.Cluster, duration time.Duration, row lab.Table) {
	name := f.name
	if f.smallNode {
		c.Nodes[0].Stop()
		means, remove := limitMemory(&c.Nodes[0].Program)
		defer remove()
		defer c.Nodes[0].Kill()
		name += " by " + means
		c.Must(c.Nodes[0].Start())
		c.AwaitReady()
	}
	if f.redisDead {
		c.Stores[0].Kill()
	}
	called := c.In(lab.RegionName(0))
	if f.allRegions {
		called = c.Nodes
	}
	if f.oneAddress {
		called = []lab.Node{balance(c.Trial, called)}
	}
	before := scripts(c)
	r := f.send(c.Trial, func(app *countingApp) string { return f.gateway.startSecured(c, called, app) }, called, duration)
	executed := scripts(c) - before
	peak := peakMiB(c)
	if f.redisDead {
		c.Must(c.Stores[0].Start())
	}
	var unbilled int
	c.Poll(billingTime, func() bool {
		unbilled = r.billable - int(c.Exported("bill"))
		return unbilled == 0
	})
	limit := f.limit.burst + f.limit.perSecond*int(r.took.Seconds())
	row(name, r.sent, r.passed, limit, r.guesses, r.refused(), r.honest.Took(99), unbilled, executed/float64(r.checks), peak)

	c.Bound(!f.smallNode || peak <= smallMiB, name, "the node grew to %d MiB", peak)
	flooder := traceLimit("flooder", limit, r.flooder.answers)
	c.BoundFor(flooder, r.passed >= f.limit.burst, name, "only %d requests passed, of a burst of %d", r.passed, f.limit.burst)
	if f.nodeHangs {
		c.BoundFor(flooder, r.passed <= limit+f.gateway.hungChecks*f.connections, name, "%d requests passed, over %d for each connection", r.passed, f.gateway.hungChecks)
		return
	}
	if f.connections > exactConnections {
		c.BoundFor(flooder, 100*r.passed < r.sent, name, "%d of %d requests passed, which is 1 %% or more", r.passed, r.sent)
		return
	}
	guesses := allowedGuesses
	if f.redisDead {
		guesses = 0 // the policy is closed
	}
	c.BoundFor(flooder, 10*r.passed <= 11*limit, name, "%d requests passed, over 10 %% beyond the limit of %d", r.passed, limit)
	c.BoundFor(traceLimit("guesser", guesses, r.guesser.answers), r.guesses == guesses, name, "%d guesses passed instead of %d", r.guesses, guesses)
	c.BoundFor(r.honest.traceRefused("customer"), r.refused() == 0, name, "%d honest requests were refused", r.refused())
	c.Bound(unbilled == 0, name, "the bill is off by %d", -unbilled)
}
