package main

import (
	"slices"
	"strings"
)

// The layout and names are those of deploy/compose, so that a scenario runs on either.

// control is the site of PostgreSQL and the coordinators.
const control = "weir"

var coordinatorNames = []string{"coordinator-1", "coordinator-2"}

type regionLayout struct {
	name   string
	zones  []string // each has one node
	shards []shardLayout
}

type shardLayout struct {
	lastSlot int
	zones    []string // of the primary, and of its replica if it has one
}

// Whichever zone of us-east is lost, most primaries remain, so they can promote the replicas of the others.
var layout = []regionLayout{
	{"us-east", []string{"a", "b", "c"}, []shardLayout{
		{4095, []string{"a", "b"}},
		{8191, []string{"a", "b"}},
		{12287, []string{"b", "a"}},
		{16373, []string{"b", "a"}},
		{16383, []string{"c", "a"}},
	}},
	{"eu-west", []string{"a", "b"}, []shardLayout{{16383, []string{"a"}}}},
	{"ap-south", []string{"a", "b"}, []shardLayout{{16383, []string{"a"}}}},
}

// placement says where a process runs.
type placement struct{ name, region, zone string }

// nodePlacements lists the nodes zone by zone, which is the order of an upgrade.
func nodePlacements() (nodes []placement) {
	for _, r := range layout {
		for _, zone := range r.zones {
			nodes = append(nodes, placement{r.name + "-" + zone, r.name, zone})
		}
	}
	slices.SortStableFunc(nodes, func(a, b placement) int { return strings.Compare(a.zone, b.zone) })
	return nodes
}
