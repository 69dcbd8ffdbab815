package app

import (
	"context"

	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/internal/doctor"
	"github.com/weirhq/weir/internal/model/extra"
	"github.com/weirhq/weir/internal/node/follow"
	"github.com/weirhq/weir/lua"
)

// installation ties a node to the installation of its snapshot. A node that runs from a file belongs to none.
func (c *RegionalConfig) installation(ctx context.Context, before *follow.Snapshot, store *lua.Store) (*follow.Installation, error) {
	if c.Policies != "" {
		return &follow.Installation{}, nil
	}
	return follow.JoinInstallation(ctx, before.Installation, extra.Of(store).Claim)
}

// watchClusters looks for a copy of the installation on the node's Redis. The grace outlasts the mark of a secret that was rotated out.
func (c *RegionalConfig) watchClusters(w *doctor.Watch, store *lua.Store, secrets *credentials.Secrets) {
	if c.Policies == "" {
		w.AfterGrace(doctor.OtherClusters(extra.Of(store).Clusters, secrets.All))
	}
}
