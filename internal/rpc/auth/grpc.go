package auth

import (
	"context"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"
)

// AdmitGRPC guards a call of grpc-go before its message is read.
func (g *Guard) AdmitGRPC(ctx context.Context, call *tap.Info) (context.Context, error) {
	a := attempt{path: call.FullMethodName}
	if values := call.Header["authorization"]; len(values) > 0 {
		a.secret = bearer(values[0])
	}
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
			a.certificate = verified(&info.State)
		}
	}
	return g.admit(ctx, a)
}
