package node

import (
	"google.golang.org/grpc"

	"github.com/weirhq/weir/gateway"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc"
)

// RegisterGRPC adds LimiterService and Envoy's rate limit service. It is a serve.GRPC.Register.
func (n Service) RegisterGRPC(s *grpc.Server, stop <-chan struct{}) {
	weirv1.RegisterLimiterServiceServer(s, native{n, stop})
	gateway.RegisterEnvoy(s, n)
}

// native is LimiterService for grpc-go.
type native struct {
	Service
	stop <-chan struct{}
}

// CheckStream decides checks as they come.
func (n native) CheckStream(c grpc.BidiStreamingServer[weirv1.CheckBatchRequest, weirv1.CheckBatchResponse]) error {
	return n.serveStream(c.Context(), rpc.Stream{Receive: c.Recv, Send: c.Send, Stop: n.stop})
}
