// Package recovery finds the usage that a failure has kept from the ledger.
//
// Until it is reported, usage is in Redis and in the memory of the node that charged it. Either
// can fail. The [Watcher] notices that Redis has lost data, and puts back what the node remembers.
// The [Scanner] finds in Redis what a crashed node or a full queue has left there.
package recovery

import (
	"context"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/observe"
	"github.com/weirhq/weir/regional/internal/records/copies"
	"github.com/weirhq/weir/regional/internal/records/held"
	"github.com/weirhq/weir/regional/internal/records/known"
	"github.com/weirhq/weir/regional/internal/records/spread"
)

// Config holds the dependencies of a Watcher and a Scanner.
type Config struct {
	Self    *cluster.Self
	Work    *background.Group
	Metrics *observe.Metrics
	// Lives is nil for a store that tells none.
	Lives func(context.Context) report.Lives

	Known    *known.Records
	Copies   *copies.All
	Spreader *spread.Spreader
	Holder   *held.Holder
}

// New starts neither.
func New(c Config) (*Watcher, *Scanner) {
	w := &Watcher{
		self: c.Self, work: c.Work, metrics: c.Metrics, lives: c.Lives, nudges: make(chan struct{}, 1),
		recent: c.Known.Recent, backlog: c.Known.Backlog, table: c.Known.Held,
		store: c.Copies.Store, regions: c.Copies.Regions, spreader: c.Spreader, holder: c.Holder,
	}
	return w, &Scanner{self: c.Self, work: c.Work, backlog: c.Known.Backlog, copies: c.Copies, spreader: c.Spreader, watcher: w}
}
