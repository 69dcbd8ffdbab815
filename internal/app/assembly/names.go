package assembly

import (
	"net/http"

	"github.com/weirhq/weir/internal/control/naming"
	"github.com/weirhq/weir/internal/rpc/names"
	"github.com/weirhq/weir/regional"
)

// nodeNames reads names from a node's own memory and from the other nodes.
func nodeNames(limiter *regional.Limiter, view func() *regional.View, client *http.Client) names.Service {
	own := &naming.Node{Index: limiter.Index, Recent: limiter.Recent, Customers: limiter.Customers}
	sources := []naming.Source{own.Recall, naming.Nodes(view, client, limiter.Node)}
	return names.Service{Resolver: &naming.Resolver{Policies: own.Policies, Customers: own, Sources: sources}, Own: own.Recall}
}
