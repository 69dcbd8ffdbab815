package middleware

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
)

// policyField lists the policies that a check was charged to. Two mounts that get the same list charge a request twice.
const policyField = "RateLimit-Policy"

// policyKey spares each request the conversion.
var policyKey = http.CanonicalHeaderKey(policyField)

// watchHTTP finds an earlier mount by the response's headers. A mark in the context
// would need a copy of the request, which hides its Pattern from outer handlers.
func (l *Limiter) watchHTTP(ctx context.Context, response http.Header, a *admission) {
	l.warnIfChargedTwice(ctx, response.Get(policyKey), a)
}

type policiesKey struct{}

// watchGRPC finds an earlier mount by its mark in the context, and returns a marked context.
func (l *Limiter) watchGRPC(ctx context.Context, a *admission) context.Context {
	earlier, _ := ctx.Value(policiesKey{}).(string)
	l.warnIfChargedTwice(ctx, earlier, a)
	return context.WithValue(ctx, policiesKey{}, a.policies())
}

func (l *Limiter) warnIfChargedTwice(ctx context.Context, earlier string, a *admission) {
	own := a.policies()
	repeated := earlier == own || (a.stage != "" && strings.Contains(earlier, own))
	if own != "" && repeated {
		l.mountedTwice.Do(func() {
			slog.WarnContext(ctx, "the rate limit middleware is mounted twice on one request, which is charged twice; mount it once", "policies", earlier)
		})
	}
}

func (a *admission) policies() string { return headerOf(a.Response, policyField) }
