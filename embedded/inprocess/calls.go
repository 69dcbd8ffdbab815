package inprocess

import (
	"cmp"
	"context"
	"fmt"
	"unicode/utf8"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/rpc/callinfo"
	"github.com/weirhq/weir/quota"
)

// Check decides one request.
func (n *Node) Check(ctx context.Context, m *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	if err := cmp.Or(validAttributes(m.GetAttributes()), validText("request_id", m.GetRequestId()), validText("holder", m.GetHolder())); err != nil {
		return nil, err
	}
	return call(ctx, n, n.assembled.Service.Limiter.Check, m)
}

// Settle replaces a check's estimate with the true cost.
func (n *Node) Settle(ctx context.Context, m *weirv1.SettleRequest) (*weirv1.SettleResponse, error) {
	if err := cmp.Or(validAttributes(m.GetAttributes()), validText("request_id", m.GetRequestId())); err != nil {
		return nil, err
	}
	return call(ctx, n, n.assembled.Service.Limiter.Settle, m)
}

// Refund returns what a check was charged.
func (n *Node) Refund(ctx context.Context, m *weirv1.RefundRequest) (*weirv1.RefundResponse, error) {
	if err := cmp.Or(validAttributes(m.GetAttributes()), validText("request_id", m.GetRequestId())); err != nil {
		return nil, err
	}
	return call(ctx, n, n.assembled.Service.Limiter.Refund, m)
}

// Finish ends requests: it frees their slots, and bills them by their status and true cost.
func (n *Node) Finish(ctx context.Context, m *weirv1.FinishRequest) (*weirv1.FinishResponse, error) {
	for _, c := range m.GetChecks() {
		if err := cmp.Or(validAttributes(c.GetAttributes()), validText("request_id", c.GetRequestId()), validText("holder", c.GetHolder())); err != nil {
			return nil, err
		}
	}
	return call(ctx, n, n.assembled.Service.Limiter.Finish, m)
}

// Renew extends a holder's concurrency slots.
func (n *Node) Renew(ctx context.Context, m *weirv1.RenewRequest) (*weirv1.RenewResponse, error) {
	if err := cmp.Or(validAttributes(m.GetAttributes()), validText("holder", m.GetHolder())); err != nil {
		return nil, err
	}
	return call(ctx, n, n.assembled.Service.Limiter.Renew, m)
}

// Release frees a holder's concurrency slots.
func (n *Node) Release(ctx context.Context, m *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error) {
	if err := cmp.Or(validAttributes(m.GetAttributes()), validText("holder", m.GetHolder())); err != nil {
		return nil, err
	}
	return call(ctx, n, n.assembled.Service.Limiter.Release, m)
}

// call does what a listener would: it refuses calls after the stop, recovers from panics,
// and keeps the headers of the service's own Connect calls from peers and coordinators.
func call[In, Out any](ctx context.Context, n *Node, method func(context.Context, *In) (*Out, error), in *In) (out *Out, err error) {
	n.calls.RLock()
	defer n.calls.RUnlock()
	if n.running.Err() != nil {
		return nil, n.Ready()
	}

	err = background.Try(func() (err error) {
		out, err = method(callinfo.Hide(ctx), in)
		return err
	})
	return out, err
}

// validText refuses what protobuf would have refused on the way to a node. Such text would
// later fail a whole batch to a peer or coordinator, with the usage of other customers.
func validText(field, text string) error {
	if !utf8.ValidString(text) {
		return fmt.Errorf("%w: %s: is not UTF-8; encode it, for example in hex", quota.ErrInvalid, field)
	}
	return nil
}

func validAttributes(attributes map[string]string) error {
	for name, value := range attributes {
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			field := fmt.Sprintf("attributes[%.100q]", name)
			return cmp.Or(validText(field, name), validText(field, value))
		}
	}
	return nil
}
