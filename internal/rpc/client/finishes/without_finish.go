package finishes

import (
	"context"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/client/nodes"
)

// This file is about nodes that have no Finish: those of 0.12.0, and a program's own.

// lacksFinish recognises a node of 0.12.0, and a proxy that passes on only the calls which that node had.
func (s *sender) lacksFinish(ctx context.Context, err error) bool {
	if connect.CodeOf(err) != connect.CodePermissionDenied {
		return connect.CodeOf(err) == connect.CodeUnimplemented
	}

	// A token of another role is also refused a Release.
	_, err = s.node.Release(ctx, &weirv1.ReleaseRequest{})
	if err != nil && !nodes.Invalid(err) && connect.CodeOf(err) != connect.CodeUnimplemented {
		return false
	}

	// Such a token may just have been replaced. A wrong guess would lose all late charges.
	_, err = s.finisher(ctx, &weirv1.FinishRequest{})
	return connect.CodeOf(err) == connect.CodePermissionDenied
}

// refundingFailure returns the check for finish.Apply, which ignores a status. weir proxy refunds a failure itself.
func (s *sender) refundingFailure(c *weirv1.FinishedCheck) *weirv1.FinishedCheck {
	if s.unbilled == nil || c.GetStatus() < http.StatusInternalServerError || c.GetBillErrors() {
		return c
	}

	m := proto.CloneOf(c)
	m.Cost = nil
	m.Costs = nil
	if c.GetReceipt() != "" {
		m.Refund = weirv1.RefundScope_REFUND_SCOPE_QUOTAS
	}
	return m
}
