package control

import (
	"context"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/auth"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/policystore"
)

// Restores is RestoreService.
type Restores struct{ Store *policystore.Store }

// GetRestore returns the loss of changes that nobody has acknowledged.
func (s Restores) GetRestore(ctx context.Context, _ *weirv1.GetRestoreRequest) (*weirv1.GetRestoreResponse, error) {
	r, err := s.Store.Restore(ctx)
	if err != nil || r == nil {
		return &weirv1.GetRestoreResponse{}, err
	}
	return &weirv1.GetRestoreResponse{Restore: &weirv1.Restore{Detected: timestamp(r.Detected), LastKeptChange: timestamp(r.Kept)}}, nil
}

// AcknowledgeRestore records that the loss was reviewed.
func (s Restores) AcknowledgeRestore(ctx context.Context, req *weirv1.AcknowledgeRestoreRequest) (*weirv1.AcknowledgeRestoreResponse, error) {
	if err := wire.ValidMessage(req.GetMessage()); err != nil {
		return nil, err
	}
	return &weirv1.AcknowledgeRestoreResponse{}, s.Store.AcknowledgeRestore(ctx, auth.Author(ctx), req.GetMessage())
}
