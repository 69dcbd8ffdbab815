package report

import "context"

type checkKey struct{}

// ForCheck marks a call to the ledger whose answer a check waits for.
func ForCheck(ctx context.Context) context.Context { return context.WithValue(ctx, checkKey{}, true) }

// IsForCheck reports whether ctx comes from ForCheck.
func IsForCheck(ctx context.Context) bool { return ctx.Value(checkKey{}) != nil }
