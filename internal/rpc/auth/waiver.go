package auth

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	"github.com/weirhq/weir/internal/rpc/wire"
)

// unverified is a Reset that was admitted without a look at its token.
type unverified struct {
	attempt
	guard *Guard
}

type unverifiedKey struct{}

// AdmitWaiver is for a Reset that names a quota. Where Guard.Waivers is set, it requires the token
// that other resets can do without, and returns the context with its owner.
func AdmitWaiver(ctx context.Context) (context.Context, error) {
	u, ok := ctx.Value(unverifiedKey{}).(unverified)
	if !ok {
		return ctx, nil
	}

	strict := *u.guard
	strict.Tokens = strict.Waivers
	ctx, err := strict.admit(ctx, u.attempt)
	if err != nil {
		return ctx, connect.NewError(connect.CodeOf(err), fmt.Errorf(
			"%s; a node that listens beyond loopback waives a quota's usage only for an editor, so set WEIR_TOKEN or send a bearer token", wire.Message(err)))
	}
	return ctx, nil
}
