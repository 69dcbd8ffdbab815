// Package control builds a coordinator's stores and ties them together. Each feature's rules are in a package beside it.
//
// A store that is built by itself lacks the protection that the others give it: a policy store without the
// ledger would hand out a second quota. Every command therefore gets all of them from New.
package control

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weirhq/weir/coordinator/internal/balance"
	"github.com/weirhq/weir/coordinator/internal/blocklist"
	"github.com/weirhq/weir/coordinator/internal/customers"
	"github.com/weirhq/weir/coordinator/internal/denials"
	"github.com/weirhq/weir/coordinator/internal/feed"
	"github.com/weirhq/weir/coordinator/internal/fleet"
	"github.com/weirhq/weir/coordinator/internal/history"
	"github.com/weirhq/weir/coordinator/internal/installation"
	"github.com/weirhq/weir/coordinator/internal/plans"
	"github.com/weirhq/weir/coordinator/internal/policies"
	"github.com/weirhq/weir/coordinator/internal/recovery"
	"github.com/weirhq/weir/coordinator/internal/regions"
	"github.com/weirhq/weir/coordinator/internal/usage"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/internal/naming"
	"github.com/weirhq/weir/member"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/policystore/calendar"
)

// Config holds the rows and settings of the stores. Only Rows is required.
type Config struct {
	Rows Rows
	// Fleet is the live members, and Regions reaches their copies of usage. Without them, nothing else runs.
	Fleet   fleet.Fleet
	Regions usage.Regions
	// Webhook, the retentions and Registerer are as in usage.Config.
	Webhook                                    *usage.Webhook
	Retention, HourlyRetention, DailyRetention time.Duration
	Registerer                                 prometheus.Registerer
	// DenialRetention is how long denials are kept by minute. 0 keeps none.
	DenialRetention time.Duration
}

// Stores is everything that a coordinator keeps. Any number may work on the same rows.
type Stores struct {
	// Policies.Store also keeps tokens, the region list and the audit log.
	Policies     *policies.Editor
	Ledger       *usage.Ledger
	Plans        *plans.Book
	Customers    *customers.Store
	Blocks       *blocklist.Editor
	Balances     *balance.Reader
	Denials      denials.History
	Traffic      *history.History
	Names        *naming.Resolver
	Topology     *regions.Topology
	Feed         *feed.Feed
	Installation installation.Store
	Recovery     *recovery.Review
	// Held is nil without Config.Regions.
	Held outage.SumReader

	roster fleet.Roster
}

// protectedUsage lets overrides find the usage of a calendar that a restore has lost.
type protectedUsage struct {
	*usage.Ledger
	calendar.UseReader
}

// New builds the stores. It reads nothing and starts nothing.
func New(c Config) *Stores {
	rows, members := c.Rows, c.Fleet
	if members.View == nil {
		members = fixedFleet(nil)
	}
	store := policystore.New(rows.Policies)
	ledger := usage.New(usage.Config{
		Store: rows.Usage, Policies: store, Regions: c.Regions, Webhook: c.Webhook, Registerer: c.Registerer,
		Retention: c.Retention, HourlyRetention: c.HourlyRetention, DailyRetention: c.DailyRetention,
	})
	if c.Fleet.View != nil {
		ledger.Backlogs().UseNodes(members.LiveNodes)
	}
	blocks := blocklist.New(rows.Blocks, store.Wake)
	directory := customers.New(customers.Config{
		Backend: rows.Customers, Policies: store, Ledger: ledger, Usage: rows.Usage, Regions: c.Regions, Denials: rows.Denials, Blocks: blocks,
	})
	ledger.Bills().UsePlans(directory, rows.Closing)
	if rows.TopUps != nil {
		ledger.Bills().UseTopUps(rows.TopUps)
	}
	store.ProtectUsage(protectedUsage{ledger, directory})
	store.UseCalendars(directory.Schedule)
	store.UseNames(directory.Named)

	listed := naming.Directory{Reader: directory}
	nodeURLs := func() map[string]string { return members.View().URLs }
	// The nodes precede the directory, because they know in which form callers send a key.
	sources := []naming.Source{OverriddenValues(store), naming.Nodes(nodeURLs, members.Client, ""), listed.Recall}
	names := &naming.Resolver{Policies: store.Newest, Customers: listed, Sources: sources}
	if c.Fleet.View != nil {
		names.Checked = naming.RecentChecks(nodeURLs, members.Client)
	}
	blockEditor := &blocklist.Editor{Store: blocks, Names: names, Customers: directory, Fleet: members, Log: store}
	identity := installation.New(rows.Installation)
	review := &recovery.Review{Policies: store, Customers: directory, Blocks: blockEditor, Newest: recovery.Nodes{Fleet: members, Installation: identity}.Newest}
	denied := denials.History{
		Store: rows.Denials, Customers: directory, Policies: store.Newest, Retention: c.DenialRetention,
	}
	book := &plans.Book{Ledger: ledger, Rows: rows.Usage}
	topology := &regions.Topology{Store: store, Shares: rows.Shares, Fleet: members}
	return &Stores{
		Held:         c.Regions,
		Policies:     &policies.Editor{Store: store, Fleet: members, Names: names, Review: directory.Review, Plans: book, Installation: identity, Billing: directory},
		Ledger:       ledger,
		Plans:        book,
		Customers:    directory,
		Blocks:       blockEditor,
		Balances:     &balance.Reader{Customers: directory, Blocks: blockEditor, Fleet: members, Names: names},
		Denials:      denied,
		Traffic:      history.New(rows.Traffic, store, topology.LastState),
		Names:        names,
		Topology:     topology,
		Feed:         &feed.Feed{Policies: store, Shares: rows.Shares, Customers: directory, Blocks: blocks, Installation: identity, Recovery: review},
		Installation: identity,
		Recovery:     review,
		roster:       rows.Roster,
	}
}

// WithoutGossip is New for a command that changes policies beside a running cluster. It takes the
// members from the roster that the coordinators keep, and cannot call them.
func WithoutGossip(ctx context.Context, rows Rows) (*Stores, error) {
	members, err := rows.Roster.Load(ctx)
	if err != nil {
		return nil, err
	}
	return New(Config{Rows: rows, Fleet: fixedFleet(members)}), nil
}

func fixedFleet(members []member.Member) fleet.Fleet {
	view := member.NewView(members)
	return fleet.Fleet{View: func() *member.View { return view }}
}

// adoptEvery also gives gossip time to find older processes after a start.
const adoptEvery = 30 * time.Second

// Run does a coordinator's periodic work until ctx ends. Shares move once in each reportInterval.
func (s *Stores) Run(ctx context.Context, reportInterval time.Duration) {
	jobs := background.NewGroup()
	defer jobs.Close()
	jobs.Go(func() { s.Ledger.Run(ctx) })
	jobs.Go(func() { s.Ledger.Bills().Run(ctx) })
	jobs.Go(func() { s.Customers.Run(ctx) })
	jobs.Go(func() { s.Denials.Run(ctx) })
	jobs.Go(func() { s.Traffic.Run(ctx) })
	jobs.Go(func() { s.Topology.Rebalance(ctx, reportInterval) })
	jobs.Go(func() { s.Topology.Fleet.KeepRoster(ctx, s.roster) })
	if background.Sleep(ctx, adoptEvery) {
		jobs.Go(func() { background.Repeat(ctx, "adopt keys", adoptEvery, s.Policies.Store.AdoptKeys) })
		background.Repeat(ctx, "adopt calendars", adoptEvery, s.Policies.Store.AdoptCalendars)
	}
}
