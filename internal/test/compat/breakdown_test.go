//go:build compat

package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/test/harness"
)

// The release keeps no breakdowns. Its coordinator says so, and its usage is a remainder after the upgrade.
func TestABreakdownStartsAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	policies := func(fields string) string {
		file := filepath.Join(t.TempDir(), "policies.yaml")
		text := `policies: [{ id: calls, key: customer, algorithm: quota, limit: 1000, period: lifetime, onStoreFailure: open` + fields + ` }]`
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		return file
	}
	try := func(coordinator *server, args ...string) (string, error) {
		return harness.Output(exec.CommandContext(t.Context(), current, append(args, "--server", coordinator.URL, "--token", c.Token)...))
	}
	use := func(node *server, cost int64) {
		_, err := node.Check(t.Context(), &weirv1.CheckRequest{Attributes: map[string]string{"customer": "acme", "route": "GET /orders/1"}, Cost: &cost})
		require.NoError(t, err)
	}
	show := []string{"usage", "show", "calls", "customer=acme", "--breakdown"}

	old := c.coordinator(t, released, "old")
	c.admin(t, released, old, "policy apply -f "+policies(""))
	oldNode := c.node(t, released, "us-old", old)
	awaitRevision(t, 1, oldNode)
	use(oldNode, 5)
	for _, args := range [][]string{show, {"usage", "export", "--breakdown"}} {
		_, err := try(old, args...)
		require.ErrorContains(t, err, "breakdown")
	}

	run(t, current, "migrate", "--postgres", c.Database)
	upgraded := c.coordinator(t, current, "new")
	split := policies(", breakdown: route")
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		_, err := try(upgraded, "policy", "apply", "-f", split, "--dry-run")
		assert.ErrorContains(collect, err, "us-old")
	}, time.Minute, 100*time.Millisecond)

	oldNode.Stop()
	old.Stop()
	node := c.node(t, current, "us-new", upgraded)
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		_, err := try(upgraded, "policy", "apply", "-f", split)
		assert.NoError(collect, err)
	}, time.Minute, 100*time.Millisecond)
	awaitRevision(t, 2, node)
	use(node, 3)
	node.Stop()

	out, err := try(upgraded, show...)
	require.NoError(t, err)
	assert.Regexp(t, `lifetime +3 +GET /orders/\{id\}\nlifetime +5 +\(remainder\)$`, out)
}
