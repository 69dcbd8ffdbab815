package console

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/coordinator/internal/fleet"
	"github.com/weirhq/weir/coordinator/internal/history"
	"github.com/weirhq/weir/coordinator/internal/rebalance"
	"github.com/weirhq/weir/coordinator/internal/regions"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/member"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

const (
	// showGone is how long a node that left is listed while its region has others.
	showGone = 5 * time.Minute
	// revisionGrace is how long a node may lack the newest revision.
	revisionGrace = 10 * time.Second
	// showUnchecked is how many denying policies the banner names.
	showUnchecked = 25
)

// condition is the state of a node. Tone is a CSS class.
type condition struct {
	Label, Tone string
	// warning is the banner's text, with a verb for the nodes' names.
	warning  string
	degraded bool
}

var (
	healthy    = condition{Label: "Healthy", Tone: "good"}
	connecting = condition{Label: "Connecting"}
	gone       = condition{Label: "Gone", Tone: "bad"}
	silent     = condition{"No answer", "bad", "No answer from %s. That traffic is missing here; weir doctor checks the connection.", false}
	noPolicies = condition{"No policies", "bad", "No policies have reached %s, so checks fail there.", true}
	redisDown  = condition{"Redis down", "bad", "Redis is unreachable from %s. Each policy's onStoreFailure decides there.", true}
	overloaded = condition{"Overloaded", "bad", "Checks are refused on %s because of overload. Add nodes.", true}
	cutOff     = condition{"Cut off", "warn", "Another region is unreachable from %s, so its share cannot be borrowed.", true}
	fallback   = condition{"Falling back", "warn", "Calls from %s to Redis or a home region fail, so onStoreFailure decides some checks.", true}
	noChecks   = condition{Label: "No checks", Tone: "warn"} // a finding has the details
	fewChecks  = condition{Label: "Few checks", Tone: "warn"}
	behind     = condition{"Behind", "warn", "The newest revision has not reached %s, so older policies apply there.", true}
)

func (n *node) condition(newest policystore.Revision) condition {
	switch {
	case n.err != nil:
		return silent
	case n.Activity == nil:
		return connecting
	case n.Activity.Revision == nil:
		return noPolicies
	case n.Activity.GetRedis().GetError() != "":
		return redisDown
	case n.overloaded:
		return overloaded
	}
	for _, probe := range n.Activity.GetRegions() {
		if probe.GetError() != "" {
			return cutOff
		}
	}
	switch {
	case n.fellBack:
		return fallback
	case n.Activity.GetRevision() < newest.Number && n.answered.Sub(newest.Time) > revisionGrace:
		return behind
	}
	return healthy
}

// health is the state of the cluster, for the banner and the overview.
type health struct {
	Nodes    []nodeRow
	Findings []findingRow
	// Degraded says that checks are affected, and not only the console.
	Degraded           bool
	Warnings           []string
	Regions, RegionsUp int
	Live, Healthy      int
	Revision           policystore.Revision
	// Draining names the regions that hold no shares, and are not removed yet.
	Draining []string
}

// ManyRegions reports whether there are regions to divide limits among, counting those that are down.
func (h health) ManyRegions() bool { return h.Regions > 1 }

type nodeRow struct {
	node
	Zone, Host, Error string
	Condition         condition
	Draining          bool
}

// findingRow is a problem that a process reports.
type findingRow struct {
	*weirv1.Finding
	// Tone is a CSS class.
	Tone, Label, Reporters string
}

// quotedOrTime matches quoted text too, so that a time within a user's name for something stays.
var quotedOrTime = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// Headline writes the times of the message as the other pages do.
func (r findingRow) Headline() string {
	return r.Label + ": " + quotedOrTime.ReplaceAllStringFunc(r.GetMessage(), func(text string) string {
		if t, err := time.Parse(time.RFC3339, text); err == nil {
			return when(t)
		}
		return text
	})
}

// cluster describes the nodes and regions, from gossip and the monitor.
type cluster struct {
	database    *database
	monitor     *monitor
	fleet       fleet.Fleet
	ownFindings func() []*weirv1.Finding
	shares      func() rebalance.State
	outlook     func(policy string) regions.Outlook
	stops       func() []history.Stop
}

// findings merges those of this coordinator and of the nodes that answer.
func (c *cluster) findings(nodes []nodeRow) (rows []findingRow) {
	all := c.ownFindings()
	for _, n := range nodes {
		all = append(all, n.Activity.GetFindings()...)
	}
	for _, f := range wire.MergeFindings(all) {
		row := findingRow{Finding: f, Tone: "warn", Label: "Warning", Reporters: some(f.GetProcesses())}
		if f.GetSeverity() == weirv1.Finding_SEVERITY_ERROR {
			row.Tone = "bad"
			row.Label = "Error"
		}
		if f.GetSeverity() == weirv1.Finding_SEVERITY_NOTICE {
			row.Label = "Notice"
		}
		rows = append(rows, row)
	}
	return rows
}

// knownNodes adds to the polled nodes those that have just joined, and those that left before this coordinator started.
func (c *cluster) knownNodes(view *member.View) map[string]node {
	nodes := c.monitor.snapshot()
	for n, report := range c.shares().Reports {
		if _, known := nodes[n.Name]; !known && time.Since(report.Seen) < retention {
			nodes[n.Name] = node{Member: member.Member{Name: n.Name, Region: n.Region}, seen: report.Seen}
		}
	}
	for _, m := range view.Members {
		if n := nodes[m.Name]; m.Region != "" {
			n.Member = m
			nodes[m.Name] = n
		}
	}
	return nodes
}

func (c *cluster) health() health {
	view := c.fleet.View()
	listed := c.database.regionList()
	h := health{Revision: c.database.newest(), RegionsUp: len(view.Nodes), Live: len(view.URLs)}
	nodes, affected, lost := c.knownNodes(view), map[condition][]string{}, map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		row := nodeRow{node: nodes[name], Condition: gone, Draining: listed[nodes[name].Region] == quota.RegionDraining}
		switch _, live := view.URLs[name]; {
		case live:
			row.Condition = row.condition(h.Revision)
		case listed[row.Region].Retired():
			continue // it was stopped on purpose
		case len(view.Nodes[row.Region]) == 0:
			lost[row.Region] = true
		case time.Since(row.seen) > showGone:
			continue
		}
		if row.Condition == healthy {
			row.Condition = c.trafficCondition(row.Region)
		}
		if row.Condition == gone || row.err != nil {
			row.Activity = nil // out of date
		}
		if row.Condition == silent {
			row.Error = wire.Message(row.err)
		}
		zone, host := path.Split(strings.TrimPrefix(name, row.Region+"/"))
		row.Zone, row.Host = strings.TrimSuffix(zone, "/"), host
		h.Nodes, affected[row.Condition] = append(h.Nodes, row), append(affected[row.Condition], name)
	}
	h.Draining = slices.DeleteFunc(listed.Expected(), func(region string) bool { return listed[region] != quota.RegionDraining })
	h.Findings = c.findings(h.Nodes)
	h.Regions, h.Healthy, h.Degraded = h.RegionsUp+len(lost), len(affected[healthy]), len(lost) > 0
	h.Warnings = lossWarnings(slices.Sorted(maps.Keys(lost)), h.RegionsUp)
	for _, state := range slices.SortedFunc(maps.Keys(affected), func(a, b condition) int { return cmp.Compare(a.Tone+a.Label, b.Tone+b.Label) }) {
		if state.warning != "" {
			h.Warnings, h.Degraded = append(h.Warnings, fmt.Sprintf(state.warning, some(affected[state]))), h.Degraded || state.degraded
		}
	}
	if ids := uncheckedPolicies(h.Nodes); len(ids) > 0 {
		h.Degraded = true
		h.Warnings = append(h.Warnings, "Policies with onStoreFailure: closed are denying requests, because their limits cannot be checked: "+upTo(showUnchecked, ids)+".")
	}
	if c.database.outage() != nil {
		h.Warnings = append(h.Warnings, "PostgreSQL does not answer. Nodes keep limiting with their last policies; usage and history are missing, and nothing can be changed here.")
	}
	return h
}

// lossWarnings says what becomes of the checks of regions that are down.
func lossWarnings(lost []string, regionsUp int) (warnings []string) {
	for _, region := range lost {
		warning := "Region " + region + " is down."
		if regionsUp > 0 {
			warning += " Its share of each limit moves to the regions that are up."
		}
		warnings = append(warnings, warning)
	}

	if len(lost) > 0 && regionsUp == 0 {
		warnings = append(warnings, "No region is up, so no check is answered. Each gateway and client admits or denies requests by its own setting for failures.")
	}
	return warnings
}

// trafficCondition is the condition of the healthy nodes of a region.
func (c *cluster) trafficCondition(region string) condition {
	stops := c.stops()
	switch i := slices.IndexFunc(stops, func(s history.Stop) bool { return s.Region == region }); {
	case i < 0:
		return healthy
	case stops[i].Checks > 0:
		return fewChecks
	}
	return noChecks
}

// uncheckedPolicies returns the ids of the closed policies that are denying on any node.
func uncheckedPolicies(nodes []nodeRow) (ids []string) {
	for _, n := range nodes {
		ids = append(ids, n.Activity.GetUncheckedPolicies()...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// answering returns the URLs of the live nodes that answered their last poll, by name.
func (c *cluster) answering() map[string]string {
	urls := maps.Clone(c.fleet.View().URLs)
	for name, n := range c.monitor.snapshot() {
		if n.err != nil {
			delete(urls, name)
		}
	}
	return urls
}

// candidates returns the live nodes, healthiest first.
func (c *cluster) candidates() []nodeRow {
	rank := func(n nodeRow) int {
		return slices.Index([]condition{connecting, fallback, behind, cutOff, overloaded, redisDown, noPolicies, silent}, n.Condition)
	}
	nodes := slices.DeleteFunc(c.health().Nodes, func(n nodeRow) bool { return n.Condition == gone })
	slices.SortFunc(nodes, func(a, b nodeRow) int {
		return cmp.Compare(rank(a), rank(b))
	})
	return nodes
}
