package control

import (
	"context"
	"net/http"
	"time"

	"github.com/weirhq/weir/internal/control/installation"
	"github.com/weirhq/weir/internal/rpc/wire"
)

// identifyTimeout bounds the wait for the database's id.
const identifyTimeout = 10 * time.Second

// ownNodes returns a wrapper of a service for nodes, which refuses those of another installation. Older nodes name none.
// It reads the id for each call, since an address can lead to another database at any time.
func ownNodes(store installation.Store) func(path string, service http.Handler) (string, http.Handler) {
	verify := func(ctx context.Context, node string, answer http.Header) error {
		ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
		defer cancel()
		id, err := store.ID(ctx)
		if err != nil || id == "" {
			return err
		}
		if answer.Set(wire.InstallationHeader, id); id != node {
			store.NoteNode(node)
			return wire.FailedPrecondition("%w", wire.InstallationError{Node: node, Database: id})
		}
		return nil
	}
	return func(path string, service http.Handler) (string, http.Handler) {
		return path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if node := r.Header.Get(wire.InstallationHeader); node != "" {
				if err := verify(r.Context(), node, w.Header()); err != nil {
					wire.WriteError(w, r, err)
					return
				}
			}
			service.ServeHTTP(w, r)
		})
	}
}
