package homes

import (
	"context"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/memstore"
	"github.com/weirhq/weir/regional/internal/observe"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

const epsilon = memstore.Epsilon

// Config holds the dependencies of a Keeper.
type Config struct {
	Self    *cluster.Self
	Store   home.Store
	Parts   *parts.Keeper
	Rounds  *round.Borrower
	Work    *background.Group
	Metrics *observe.Metrics
	// Notify passes a notice to every node of this region.
	Notify func(context.Context, parts.Notice)
}

// Keeper is one node's access to the buckets that can have a learned home.
type Keeper struct {
	self    *cluster.Self
	store   home.Store
	parts   *parts.Keeper
	rounds  *round.Borrower
	work    *background.Group
	metrics *observe.Metrics
	notify  func(context.Context, parts.Notice)

	admissions admissions
}

// New returns a keeper, for parts.Keeper.UseLearnedHomes.
func New(c Config) *Keeper {
	return &Keeper{
		self:    c.Self,
		store:   c.Store,
		parts:   c.Parts,
		rounds:  c.Rounds,
		work:    c.Work,
		metrics: c.Metrics,
		notify:  c.Notify,
	}
}
