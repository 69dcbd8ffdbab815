package app

import (
	"cmp"
	"net"
	"net/http"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/version"
	"github.com/weirhq/weir/internal/control"
	"github.com/weirhq/weir/internal/doctor"
	"github.com/weirhq/weir/internal/gossip"
	"github.com/weirhq/weir/internal/rpc/node"
	"github.com/weirhq/weir/internal/rpc/serve"
	"github.com/weirhq/weir/lua"
	"github.com/weirhq/weir/regional"
)

// newDoctor returns the checks that nodes and coordinators share.
func (c *cluster) newDoctor(p protection, g *gossip.Gossip, listeners ...net.Addr) *doctor.Service {
	missing := c.missingProtection(p, g.Loopback(), listeners)
	return &doctor.Service{
		Name: c.Name, Version: version.String(), View: g.View, Client: &http.Client{Transport: p.transport()},
		Checks: []doctor.Check{doctor.Access(missing), doctor.Certificates("--tls-", p.tls.Expiries)},
	}
}

// doctorRoute adds a node's checks and returns the arguments for ServeMux.Handle.
func (c *RegionalConfig) doctorRoute(d *doctor.Service, w *doctor.Watch, store *lua.Store, limiter *regional.Limiter) (string, http.Handler) {
	redis := doctor.Redis
	if c.InProcess {
		redis = doctor.InProcessRedis
	}
	d.Coordinators = c.followed()
	d.Traffic = func() *weirv1.Traffic { return node.Traffic(limiter) }
	d.Checks = append(d.Checks, w.Check,
		redis(store, cmp.Or(c.StoreDeadline, defaultStoreDeadline)),
		doctor.Certificates("--redis-tls-", c.redisExpiries),
		doctor.Regions(d.Client, c.Region, d.View, limiter.Index),
		doctor.Coordinators(d.Client, d.Coordinators),
		doctor.Policies(limiter.Index),
	)
	return weirv1connect.NewDoctorServiceHandler(d, serve.Options())
}

// doctorRoute adds a coordinator's checks and returns the arguments for ServeMux.Handle.
// It shows a database outage without the watch's delay; the two findings merge once both exist.
func (*CoordinatorConfig) doctorRoute(d *doctor.Service, w *doctor.Watch, database *databaseWatch, stores *control.Stores) (string, http.Handler) {
	d.Checks = append(d.Checks, w.Check, doctor.Database(database.outage), doctor.Customers(stores.Customers.Concerns, database.outage))
	return weirv1connect.NewDoctorServiceHandler(d, serve.Options())
}
