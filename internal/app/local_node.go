package app

import (
	"context"
	"fmt"
	"sync"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/nodeapi"
	"github.com/weirhq/weir/internal/rpc"
	"github.com/weirhq/weir/quota"
)

var errNodeNotReady = fmt.Errorf("the node of this process is not running, or has no policies yet: %w", quota.ErrUnavailable)

// LocalNode is how the proxy of --app calls the node of its own process. The proxy starts first and stops last,
// and finds the node unavailable meanwhile.
type LocalNode struct {
	// ProxyURL is where the proxy takes its callers' requests.
	ProxyURL string

	// stopping is closed when the process begins to stop, and drained when the proxy has sent its last call.
	stopping, drained <-chan struct{}

	// calls is held for reading by each call.
	calls   sync.RWMutex
	limiter *rpc.Limiter
}

var (
	_ nodeapi.Corrector = (*LocalNode)(nil)
	_ nodeapi.Renewer   = (*LocalNode)(nil)
	_ nodeapi.Finisher  = (*LocalNode)(nil)
)

// use waits for the calls in flight, and gives further ones to limiter, which may be nil.
func (n *LocalNode) use(limiter *rpc.Limiter) {
	n.calls.Lock()
	defer n.calls.Unlock()
	n.limiter = limiter
}

// OutlastProxy returns a context that ends with ctx. If the whole process is stopping, it ends only after the proxy.
func (n *LocalNode) OutlastProxy(ctx context.Context) (context.Context, context.CancelFunc) {
	longer, stop := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		defer stop()
		select {
		case <-n.stopping:
			<-n.drained
		default:
		}
	})
	return longer, stop
}

// Check decides one request.
func (n *LocalNode) Check(ctx context.Context, m *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	return callLocal(ctx, n, (*rpc.Limiter).Check, m)
}

// Finish ends requests.
func (n *LocalNode) Finish(ctx context.Context, m *weirv1.FinishRequest) (*weirv1.FinishResponse, error) {
	return callLocal(ctx, n, (*rpc.Limiter).Finish, m)
}

// Settle replaces a check's estimate with the true cost.
func (n *LocalNode) Settle(ctx context.Context, m *weirv1.SettleRequest) (*weirv1.SettleResponse, error) {
	return callLocal(ctx, n, (*rpc.Limiter).Settle, m)
}

// Refund returns what a check was charged.
func (n *LocalNode) Refund(ctx context.Context, m *weirv1.RefundRequest) (*weirv1.RefundResponse, error) {
	return callLocal(ctx, n, (*rpc.Limiter).Refund, m)
}

// Renew extends a holder's concurrency slots.
func (n *LocalNode) Renew(ctx context.Context, m *weirv1.RenewRequest) (*weirv1.RenewResponse, error) {
	return callLocal(ctx, n, (*rpc.Limiter).Renew, m)
}

// Release frees a holder's concurrency slots.
func (n *LocalNode) Release(ctx context.Context, m *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error) {
	return callLocal(ctx, n, (*rpc.Limiter).Release, m)
}

func callLocal[In, Out any](ctx context.Context, n *LocalNode, method func(*rpc.Limiter, context.Context, *In) (*Out, error), in *In) (out *Out, err error) {
	n.calls.RLock()
	defer n.calls.RUnlock()
	if n.limiter == nil || n.limiter.Limiter.Index() == nil {
		return nil, errNodeNotReady
	}

	err = background.Try(func() (err error) {
		out, err = method(n.limiter, ctx, in)
		return err
	})
	return out, err
}
