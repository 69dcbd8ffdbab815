// Package callinfo keeps a caller's Connect call apart from the calls that are made on its behalf.
package callinfo

import (
	"context"

	"connectrpc.com/connect"
)

// Hide returns ctx without its connect.CallInfo, as a network would. Every Connect call sends
// the headers of the client's CallInfo in its context, and writes to it without a lock.
func Hide(ctx context.Context) context.Context { return hidden{ctx} }

type hidden struct {
	context.Context //nolint:containedctx,nolintlint // it is a context
}

// Value filters by the value's type, because Connect's keys are private.
func (h hidden) Value(key any) any {
	value := h.Context.Value(key)
	if _, isCall := value.(connect.CallInfo); isCall {
		return nil
	}
	return value
}
