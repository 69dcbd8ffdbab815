package lives

import (
	"context"

	connectrpc "connectrpc.com/connect"
)

// servedContext hides the caller's Connect call from a handler, as a network does.
// Otherwise the handler's own calls would share that call's headers, and write to it at once.
type servedContext struct {
	context.Context //nolint:containedctx,nolintlint // it is a context
}

func (c servedContext) Value(key any) any {
	value := c.Context.Value(key)
	if _, isCall := value.(connectrpc.CallInfo); isCall {
		return nil
	}
	return value
}
