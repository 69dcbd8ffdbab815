package node

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/finish"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

// Finish ends the requests of a batch concurrently, so that no slot waits for another check's correction.
func (n Service) Finish(ctx context.Context, m *weirv1.FinishRequest) (*weirv1.FinishResponse, error) {
	if count := len(m.GetChecks()); count > wire.MaxBatch {
		return nil, fmt.Errorf("%w: checks: %d are too many for one batch; send at most %d", quota.ErrInvalid, count, wire.MaxBatch)
	}

	results := make([]*weirv1.FinishResult, len(m.GetChecks()))
	background.Parallel(m.GetChecks(), func(i int, c *weirv1.FinishedCheck) { results[i] = n.finishOne(ctx, c) })
	return &weirv1.FinishResponse{Results: results}, nil
}

func (n Service) finishOne(ctx context.Context, c *weirv1.FinishedCheck) *weirv1.FinishResult {
	r := finish.Apply(ctx, n.Limiter, c)

	switch {
	case r.Correction != nil:
		return failedFinish(r.Correction)
	case r.Release != nil && finish.Corrects(c):
		// An error would have the caller repeat a correction that may be held. The node retries the release itself.
		r.Warnings = append(r.Warnings, "holder: the store did not answer, so the node frees the slots later")
	case r.Release != nil:
		return failedFinish(r.Release)
	case c.GetHolder() == "" && !finish.Corrects(c):
		r.Warnings = []string{"nothing was changed; send a holder, a true cost or a refund"}
	}
	return &weirv1.FinishResult{Corrections: r.Corrections, Warnings: r.Warnings}
}

func failedFinish(cause error) *weirv1.FinishResult {
	err := wire.ToConnect(cause)
	return &weirv1.FinishResult{Error: wire.Message(err), Code: uint32(connect.CodeOf(err))}
}
