//go:build compat

package compat

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
)

// The release accepts supplied tokens, and one that it revokes stays revoked.
func TestSuppliedTokensSurviveARollback(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	old := c.coordinator(t, released, "old")
	c.admin(t, released, old, "token list")
	run(t, current, "migrate", "--postgres", c.Database)

	file := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(file, []byte(rand.Text()), 0o600))
	supplier, err := c.StartCoordinator(t.Context(), harness.ServerOptions{Name: "new", Binary: current, Flags: []string{"--supply-token-file", "job:viewer:" + file}})
	require.NoError(t, err)
	useToken := func() error {
		_, err := harness.Output(exec.CommandContext(t.Context(), released, "audit", "--server", old.URL, "--token-file", file))
		return err
	}
	require.EventuallyWithT(t, func(collect *assert.CollectT) { assert.NoError(collect, useToken()) }, time.Minute, 100*time.Millisecond)

	supplier.Stop()
	run(t, released, "migrate", "--postgres", c.Database)
	require.NoError(t, useToken())
	c.admin(t, released, old, "token revoke job")

	require.NoError(t, supplier.Start())
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		log, _ := supplier.Log()
		assert.Contains(collect, log, "its value was revoked")
		assert.ErrorContains(collect, useToken(), "revoked")
	}, time.Minute, 100*time.Millisecond)
}
