package app

import (
	"net/http"

	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/rpc"
	"github.com/weirhq/weir/regional"
)

// servePeers adds the services that other nodes call. rpc.Guard reserves them for members of the cluster.
func servePeers(mux *http.ServeMux, limiter *regional.Limiter) {
	mux.Handle(weirv1connect.NewPeerServiceHandler(rpc.Peer{Limiter: limiter}, rpc.Options()))
}
