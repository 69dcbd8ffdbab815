// Package cluster is a node's view of the other nodes: where a limit is kept, and how long to wait for them.
package cluster

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/weirhq/weir/internal/base/memory"
	"github.com/weirhq/weir/quota"
)

// View is the changing knowledge of a node. Its lists include the node itself.
type View interface {
	Regions() []string
	// Nodes of this region.
	Nodes() []string
	// Policy returns a policy by id, or nil when this node does not know it.
	Policy(id string) *quota.Policy
}

// Self is this node.
type Self struct {
	Region, Node string
	View
	Laggards Laggards
	// Logger may be nil, for the default one.
	Logger *slog.Logger
	Memory memory.Budget

	list       atomic.Pointer[quota.RegionList]
	contacts   contacts
	side       atomic.Pointer[Side]
	outages    outages
	outageView atomic.Pointer[outageView]
	health     sync.Map // *Health by region
}

// OtherRegions returns the live regions apart from this one.
func (s *Self) OtherRegions() []string { return Without(s.Regions(), s.Region) }

// HasNeighbours reports whether the region has another node. The number of Nodes does not tell, since one that stops has left them.
func (s *Self) HasNeighbours() bool {
	return slices.ContainsFunc(s.Nodes(), func(node string) bool { return node != s.Node })
}

// Neighbours returns the other nodes of this region.
func (s *Self) Neighbours() []string { return Without(s.Nodes(), s.Node) }

// Without returns a copy of names that lacks one name.
func Without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name })
}

// Pick chooses the same name for a key on every node, and moves few keys when the
// names change (rendezvous hashing).
func Pick(names []string, key string) string {
	return slices.MaxFunc(names, func(a, b string) int {
		return cmp.Compare(xxhash.Sum64String(a+key), xxhash.Sum64String(b+key))
	})
}
