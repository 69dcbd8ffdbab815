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
	background.Parallel(m.GetChecks(), func(i int, c *weirv1.FinishedCheck) {
		warnings, err := finish.Apply(ctx, n.Limiter, c)

		results[i] = &weirv1.FinishResult{Warnings: warnings}
		if err != nil {
			failure := wire.ToConnect(err)
			results[i].Error = wire.Message(failure)
			results[i].Code = uint32(connect.CodeOf(failure))
		}
	})
	return &weirv1.FinishResponse{Results: results}, nil
}
