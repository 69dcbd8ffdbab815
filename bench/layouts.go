package main

import (
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

const regionPolicies = `policies:
- { id: rate, match: { load: plain }, key: customer, limit: 60/min, onStoreFailure: local }
- { id: monthly, match: { load: plain }, key: customer, algorithm: quota, limit: 10000, period: month, onStoreFailure: open }
- { id: alone, match: { load: rate }, key: customer, limit: 60/min, onStoreFailure: local }
- { id: page, match: { load: page }, key: customer, limit: 60/min, burst: 20, onStoreFailure: local }
- { id: log, match: { load: log }, key: customer, algorithm: sliding-log, limit: 60, window: 1m, onStoreFailure: local }
- { id: closed, match: { load: closed }, key: customer, limit: 60/min, burst: 20, onStoreFailure: closed }
`

// regionPolicy is one of regionPolicies.
type regionPolicy struct {
	name string
	// load is the attribute that selects it.
	load string
	chaos.Limit
}

var (
	pagePolicy   = regionPolicy{"`local` bucket", "page", pageLimit}
	logPolicy    = regionPolicy{"`local` log", "log", chaos.Limit{Capacity: 60, Window: time.Minute}}
	closedPolicy = regionPolicy{"`closed` bucket", "closed", pageLimit}
)

func oneRegion(nodes int) lab.Layout {
	return lab.Layout{Regions: 1, Nodes: nodes, Policies: regionPolicies}
}

func inRegions(n int) lab.Layout {
	l := lab.Regions(n)
	l.Policies = regionPolicies
	return l
}

func apart(l lab.Layout) lab.Layout {
	l.Apart = true
	return l
}

// managed adds PostgreSQL and a coordinator to the first region.
func managed(l lab.Layout) lab.Layout {
	l.ControlPlane = lab.RegionName(0)
	l.PostgresSettings = []string{"fsync=on"}
	return l
}
