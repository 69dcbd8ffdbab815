// Package nodeapi declares the optional interfaces of a middleware.Node and a gateway.Limiter.
// Programs may implement those, so they cannot gain methods. Weir's own implementations have the compiler check each one.
package nodeapi

import (
	"context"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/flood"
)

// Corrector can change the cost of an admitted check.
type Corrector interface {
	Settle(context.Context, *weirv1.SettleRequest) (*weirv1.SettleResponse, error)
	Refund(context.Context, *weirv1.RefundRequest) (*weirv1.RefundResponse, error)
}

// Finisher can end requests in batches, and bill them by their status.
type Finisher interface {
	Finish(context.Context, *weirv1.FinishRequest) (*weirv1.FinishResponse, error)
}

// Renewer can keep concurrency slots for another lease.
type Renewer interface {
	Renew(context.Context, *weirv1.RenewRequest) (*weirv1.RenewResponse, error)
}

// Reverser can undo a whole check, as nodes can.
type Reverser interface {
	Refund(context.Context, *weirv1.RefundRequest) (*weirv1.RefundResponse, error)
	Release(context.Context, *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error)
}

// FloodWatcher knows which limits keep denying, as nodes do.
type FloodWatcher interface {
	Flooded(attributes map[string]string) (flood.Rank, bool)
}
