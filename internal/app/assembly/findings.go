package app

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weirhq/weir/coordinator"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/control"
	"github.com/weirhq/weir/internal/doctor"
	"github.com/weirhq/weir/internal/gossip"
	"github.com/weirhq/weir/internal/model/extra"
	"github.com/weirhq/weir/internal/node/follow"
	"github.com/weirhq/weir/internal/node/ledger"
	"github.com/weirhq/weir/lua"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/usage"
)

func (c *cluster) grace() time.Duration { return cmp.Or(c.FindingsGrace, doctor.DefaultGrace) }

// newWatch returns the checks that a node repeats in the background.
func (c *RegionalConfig) newWatch(g *gossip.Gossip, store *lua.Store, f *follow.Follower, client *http.Client, p protection, reg prometheus.Registerer) *doctor.Watch {
	w := doctor.NewWatch(c.Name, c.grace(), reg)
	w.AtOnce(doctor.IgnoredFlags(c.ignoredFlags()), doctor.Scripts(store), doctor.Overdrafts(g.View, f.Limiter.Index))
	w.AfterGrace(doctor.Gossip(g.View, c.Join, client, c.followed()), doctor.Marker(store.Mark, c.Region, g), doctor.Advertise(client, c.Name, c.Advertise, g.View))
	w.AfterGrace(doctor.MissingKeys(f.Limiter))
	w.AtOnce(doctor.ChangingLives(extra.Of(store).Lives))
	c.watchSharers(w, store, f, p.secrets)
	if c.Policies == "" {
		w.AtOnce(doctor.Installation(f.Installation.Refusals, f.Installation.ClaimRedis))
	}
	if c.Policies == "" && c.Snapshot != "" {
		w.AtOnce(doctor.Snapshot(f.SnapshotProblems), doctor.SavedSecret(c.unsavedSecret))
		if client, ok := f.Limiter.Ledger.(*ledger.Client); ok {
			w.AtOnce(doctor.SavedUsage(client.SaveError))
		}
	}
	return w
}

// openStore makes a server that cannot run the scripts the subject of a node's first log line.
func openStore(ctx context.Context, o lua.Options, reg prometheus.Registerer) *lua.Store {
	store := lua.New(o, reg)
	ctx, cancel := context.WithTimeout(ctx, max(time.Second, o.Deadline))
	defer cancel()
	for _, f := range doctor.Scripts(store)(ctx) {
		if f.GetSeverity() == weirv1.Finding_SEVERITY_ERROR {
			slog.Error("redis cannot run the scripts, so onStoreFailure decides checks", "cause", f.GetMessage(), "remedy", f.GetRemedy())
		}
	}
	return store
}

// followed returns the coordinators that the node takes its policies from.
func (c *RegionalConfig) followed() []string {
	if c.Policies != "" {
		return nil
	}
	return c.Coordinators
}

// ignoredFlags lists the flags that --policies makes ineffective. Earlier releases accepted them, so they are no error.
func (c *RegionalConfig) ignoredFlags() (flags []string) {
	if c.Policies != "" && len(c.Coordinators) > 0 {
		flags = append(flags, "--coordinator")
	}
	if c.Policies != "" && c.Snapshot != "" {
		flags = append(flags, "--snapshot")
	}
	return flags
}

// newWatch returns the checks that a coordinator repeats in the background.
func (c *CoordinatorConfig) newWatch(g *gossip.Gossip, stores *control.Stores, database *databaseWatch, webhook *usage.Webhook, reg prometheus.Registerer) *doctor.Watch {
	regions, outage := stores.Topology, database.outage
	topology := &doctor.Topology{Members: g, ReportInterval: c.ReportInterval, Joined: time.Now().Add(c.grace())}
	topology.Read = func(ctx context.Context) (quota.RegionList, coordinator.State, error) {
		list, err := regions.Store.Regions(ctx)
		if err != nil {
			return nil, coordinator.State{}, err
		}
		reports, err := regions.Shares.State(ctx)
		return policystore.RegionStates(list), reports, err
	}
	status := func(ctx context.Context) gossip.Status {
		s := gossip.Status{NoDatabase: outage() != nil, NoWebhook: webhook == nil}
		if !s.NoDatabase {
			s.Installation, _ = stores.Installation.ID(ctx) // empty after an error, which the database's watch reports
		}
		return s
	}
	w := doctor.NewWatch(c.Name, c.grace(), reg)
	w.AtOnce(doctor.Restore(regions.Store.Restore), doctor.UsageRecovery(stores.Ledger.Recoveries))
	w.AfterGrace(doctor.Gossip(g.View, c.Join, regions.Fleet.Client, nil), topology.Check, doctor.Database(outage), doctor.OtherCoordinators(status, g))
	w.AtOnce(doctor.UsageGaps(stores.Ledger.Backlogs().Gaps))
	if webhook != nil {
		w.AtOnce(doctor.Webhook(webhook.Disabled))
	}
	return w
}
