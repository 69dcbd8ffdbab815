package assembly

import (
	"net/http"

	"github.com/weirhq/weir/internal/naming"
	"github.com/weirhq/weir/member"
	"github.com/weirhq/weir/regional"
)

// nodeNames reads names from a node's own memory and from the other nodes.
func nodeNames(limiter *regional.Limiter, view func() *member.View, client *http.Client) naming.Service {
	own := &naming.Node{Index: limiter.Index, Recent: limiter.Recent, Customers: limiter.Customers}
	sources := []naming.Source{own.Recall, naming.Nodes(func() map[string]string { return view().URLs }, client, limiter.Node)}
	return naming.Service{Resolver: &naming.Resolver{Policies: own.Policies, Customers: own, Sources: sources}, Own: own.Recall, Checked: own.RecallChecked}
}
