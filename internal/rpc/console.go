package rpc

import (
	"context"
	"strings"

	"github.com/weirhq/weir/policystore"
)

// isConsole matches the console's routes. Its token is in a cookie, so it calls Guard.Authorise itself.
func isConsole(path string) bool { return path == "/console" || strings.HasPrefix(path, "/console/") }

// Authorise applies a procedure's rule to a token. It returns the context in which to call the
// procedure's handler. Where no token is needed, the caller is an admin without a name.
func (g *Guard) Authorise(ctx context.Context, procedure, secret string) (context.Context, policystore.Token, error) {
	ctx, err := g.admit(ctx, attempt{path: procedure, secret: secret})
	if err != nil {
		return ctx, policystore.Token{}, err
	}
	if s := sessionOf(ctx); s != nil {
		return ctx, s.token, nil
	}
	return ctx, policystore.Token{Role: policystore.Admin}, nil
}

// ValidAttributes returns a quota.ErrInvalid for attributes that a node would refuse.
func ValidAttributes(attributes map[string]string) error { return validAttributes(attributes) }
