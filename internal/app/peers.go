package app

import (
	"net/http"

	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/rpc"
	"github.com/weirhq/weir/regional"
)

// servePeers adds the services that other nodes call. rpc.Guard reserves them for members of the cluster.
func servePeers(mux *http.ServeMux, limiter *regional.Limiter) {
	peer := rpc.Peer{Limiter: limiter}
	mux.Handle(weirv1connect.NewPeerServiceHandler(peer, rpc.Options()))
	mux.Handle(weirv1connect.NewRegionServiceHandler(peer, rpc.Options()))
	mux.Handle(weirv1connect.NewNeighbourServiceHandler(peer, rpc.Options()))
}
