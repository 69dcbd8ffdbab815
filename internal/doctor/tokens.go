package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/rpc/auth"
	"github.com/weirhq/weir/policystore"
)

// RefusedTokens reports the callers whose checks a node keeps refusing.
func RefusedTokens(lasting func() map[auth.Refusal]bool) Check {
	return func(context.Context) (f Findings) {
		for r := range lasting() {
			f = append(f, refusedToken(r)...)
		}
		return f
	}
}

// refusedToken only guesses that a token without a name belongs to a real caller.
func refusedToken(r auth.Refusal) (f Findings) {
	const remedy = "callers that fail open are passing requests unlimited and unbilled.\n" +
		"Give the gateway or app a new token. Without a coordinator, take it from --static-tokens. Otherwise run:\n" +
		"  weir token create NEW_NAME --role caller"
	cause := map[auth.Cause]string{
		auth.MissingToken: "is missing",
		auth.UnknownToken: "is unknown, or was revoked before the node started",
		auth.RevokedToken: "was revoked",
		auth.ExpiredToken: "has expired",
		auth.WrongRole:    "lacks the role caller",
	}[r.Cause]

	if r.Name == "" {
		f.notice("token-refused", "checks keep being refused because their token "+cause, remedy)
		return f.concerning(cause)
	}

	// wire.WithoutTokenName finds the name by the role before it.
	token := "token"
	if r.Role != policystore.Caller {
		token = r.Role + " token"
	}
	f.warn("token-refused", fmt.Sprintf("checks keep being refused because their %s %q %s", token, r.Name, cause), remedy)
	return f.concerning(r.Name)
}

// ExpiringTokens reports the tokens that expire soon.
func ExpiringTokens(list func(context.Context) ([]policystore.Token, error)) Check {
	return keptOnError(func(ctx context.Context) (all Findings, err error) {
		tokens, err := list(ctx)
		for _, t := range tokens {
			if !t.Expires.IsZero() && !t.Expired() && time.Until(t.Expires) < renewBefore {
				all = append(all, expiringToken(t, tokens).concerning(t.Name)...)
			}
		}
		return all, err
	})
}

// expiringToken judges a token by its lifetime, since one that is made for days is meant to end.
// Automatic renewals often come after two thirds of it.
func expiringToken(t policystore.Token, all []policystore.Token) (f Findings) {
	remedy := "create a new token:\n  weir token create NEW_NAME --role " + t.Role +
		"\nGive it to the users of the old one. Then run:\n  weir token revoke OLD_NAME"
	message := fmt.Sprintf("the %s token %q expires at %s", t.Role, t.Name, moment(t.Expires))

	lifetime := t.Expires.Sub(t.Created)
	longLived := lifetime > renewBefore
	inLastQuarter := time.Until(t.Expires) < lifetime/4
	callerIsEnding := inLastQuarter && t.Role == policystore.Caller
	switch {
	case longLived && inLastQuarter, callerIsEnding && !hasSuccessor(t, all):
		f.warn("token-expiry", message, remedy)
	case longLived, callerIsEnding:
		f.notice("token-expiry", message, remedy)
	default:
		f.pass("token-expiry", message)
	}
	return f
}

// hasSuccessor reports whether a newer token of the same role outlasts t.
func hasSuccessor(t policystore.Token, all []policystore.Token) bool {
	return slices.ContainsFunc(all, func(other policystore.Token) bool {
		outlasts := other.Expires.IsZero() || other.Expires.After(t.Expires)
		return other.Role == t.Role && other.Created.After(t.Created) && outlasts
	})
}
