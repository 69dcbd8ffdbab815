package doctor

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/coordinator"
	"github.com/weirhq/weir/internal/gossip"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

const joinRemedy = "list the coordinators in every --join, use one cluster secret, open the gossip ports for TCP and UDP, and check --gossip-advertise"

// Members is what the checks need of gossip.Gossip.
type Members interface {
	View() *regional.View
	Status(name string) gossip.Status
	SetStatus(s gossip.Status)
	Departed(name string) time.Time
}

// Gossip checks that a process has found its cluster: another member if it has --join addresses,
// and a coordinator if it is a node that one of them answers.
func Gossip(view func() *regional.View, join []string, client *http.Client, coordinators []string) Check {
	return func(ctx context.Context) (f Findings) {
		v := view()
		seesCoordinator := slices.ContainsFunc(v.Members, func(m regional.Member) bool { return m.Region == "" })
		switch {
		case len(join) > 0 && len(v.Members) < 2:
			f.fail("gossip", "gossip has found no other member at "+strings.Join(join, ", "), joinRemedy)
		case seesCoordinator || !anyAnswers(ctx, client, coordinators):
			f.pass("gossip", fmt.Sprintf("members: %d, regions: %v", len(v.Members), v.Regions))
		default:
			f.fail("gossip", "the node follows a coordinator that its gossip does not reach, so it serves as if cut off from the cluster", joinRemedy)
		}
		return f
	}
}

// Probes is what GossipUDP needs of gossip.Gossip.
type Probes interface {
	Addr() string
	WithoutUDP() map[string]string
}

// GossipUDP checks that the other members answer over UDP. They stay alive without it, so nothing
// else shows a block.
func GossipUDP(probes Probes) Check {
	return func(context.Context) (f Findings) {
		others := slices.Collect(maps.Values(probes.WithoutUDP()))
		if len(others) == 0 {
			return nil
		}

		var ports []string
		for _, address := range append(others, probes.Addr()) {
			_, port, _ := net.SplitHostPort(address)
			ports = append(ports, port)
		}

		f.warn("gossip-udp", fmt.Sprintf("gossip reaches %s over TCP but not over UDP, so members hear of each other late and may admit too much", some(others)),
			fmt.Sprintf("open UDP in both directions between all nodes and coordinators; ports: %s", some(ports)))
		return f
	}
}

func anyAnswers(ctx context.Context, client *http.Client, urls []string) bool {
	return slices.ContainsFunc(Coordinators(client, urls)(ctx), passed)
}

// Topology is a coordinator's check that gossip reaches every active region of the list, and every node that reports.
type Topology struct {
	Members Members
	// Read returns the region list and the nodes' reports.
	Read func(context.Context) (quota.RegionList, coordinator.State, error)
	// ReportInterval is --report-interval.
	ReportInterval time.Duration
	// Joined is the time by which gossip must have found all members.
	Joined time.Time

	// The last answer of Read serves while the database is down.
	list quota.RegionList
}

// Check is a Check. Calls must not overlap.
func (t *Topology) Check(ctx context.Context) (all Findings) {
	list, state, err := t.Read(ctx)
	if err == nil {
		t.list = list
	}
	view := t.Members.View()
	apart := t.nodesApart(state, view)
	for _, region := range slices.Sorted(maps.Keys(t.list)) {
		var f Findings
		switch {
		case len(apart[region]) > 0:
			f.fail("region", fmt.Sprintf("gossip does not reach nodes of region %s that report to the database (%s), so each side may admit the whole limit", region, some(apart[region])), joinRemedy)
		case len(view.Nodes[region]) > 0 || t.list[region] == quota.RegionRemoved:
		case t.list[region] == quota.RegionDraining:
			f.warn("region", fmt.Sprintf("region %s is draining and its nodes have stopped", region), "to finish its retirement, run:\n  weir region remove "+region)
		default:
			f.fail("region", fmt.Sprintf("region %s is active, but gossip reaches none of its nodes", region),
				fmt.Sprintf("start its nodes, or check their --join, cluster secret and gossip ports.\nIf the region is gone or was mistyped, run:\n  weir region remove %s", region))
		}
		all = append(all, f.concerning(region)...)
	}
	if len(all) == 0 && err == nil {
		all.pass("region", fmt.Sprintf("gossip reaches all listed regions: %v", list.Expected()))
	}
	return all
}

// nodesApart returns, by region, the nodes that have reported while gossip did not reach them.
// A node that has stopped sent its last report before gossip lost it.
func (t *Topology) nodesApart(state coordinator.State, view *regional.View) map[string][]string {
	apart := map[string][]string{}
	for node, report := range state.Reports {
		age := state.Now.Sub(report.Seen) // both by the database's clock
		_, live := view.URLs[node.Name]
		if !live && age < t.ReportInterval*5/4 && age < time.Since(t.Joined) && age < time.Since(t.Members.Departed(node.Name)) {
			apart[node.Region] = append(apart[node.Region], node.Name)
		}
	}
	return apart
}

// IgnoredFlags warns about the flags of a node that have no effect beside --policies.
func IgnoredFlags(flags []string) Check {
	return func(context.Context) (f Findings) {
		if len(flags) > 0 {
			names := strings.Join(flags, " and ")
			remedy := "remove either --policies or " + names
			if !slices.Contains(flags, "--coordinator") {
				remedy = "remove " + names + ", or replace --policies with --coordinator"
			}
			f.warn("flags", "the node ignores "+names+" because --policies is set: it takes no policies from a coordinator and reports no usage to one", remedy)
		}
		return f
	}
}

// some lists the first few names.
func some(names []string) string {
	const most = 5
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
