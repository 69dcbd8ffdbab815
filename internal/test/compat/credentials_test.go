//go:build compat

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/keyhash"
)

// The release has invoiced a row by its sid. After an upgrade, the release's job stops until the quota sets secret.
func TestAHiddenNameIsNotInvoicedTwice(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.Env = append(c.Env, "WEIR_REPORT_INTERVAL=1s")
	control := c.coordinator(t, released, "coordinator")
	apply := func(binary, fields string) {
		file := filepath.Join(t.TempDir(), "policies.yaml")
		const policy = "- { id: calls, match: { plan: paid }, key: sid, algorithm: quota, limit: 5/month, soft: true, onStoreFailure: local, %s }"
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, policy, fields), 0o600))
		c.admin(t, binary, control, "policy apply -f "+file)
	}
	apply(released, "")
	node := c.node(t, released, "us-1", control)
	awaitRevision(t, 1, node)
	require.Equal(t, 20, admitted(t, 20, map[string]string{"plan": "paid", "sid": "B"}, node))
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		assert.Regexp(collect, `"overage": ?15`, c.admin(t, released, control, "usage export --format json"))
	}, time.Minute, 200*time.Millisecond)

	system := newBilling(t)
	state := t.TempDir()
	awaitJob := func(binary, failure string, want ...string) {
		require.EventuallyWithT(t, func(collect *assert.CollectT) {
			sent, err := system.invoice(t, source, filepath.Dir(binary), state, "WEIR_SERVER="+control.URL, "WEIR_TOKEN="+c.Token)
			assert.Regexp(collect, failure, fmt.Sprint(err))
			assert.Equal(collect, want, sent)
		}, time.Minute, 200*time.Millisecond)
	}
	const succeeds = "^<nil>$"
	awaitJob(released, succeeds, "B")

	node.Stop()
	control.Stop()
	run(t, current, "migrate", "--postgres", c.Database)
	control = c.coordinator(t, current, "coordinator")
	c.node(t, current, "us-1", control)
	for _, cli := range []string{released, current} {
		awaitJob(cli, `(?s)meter calls .*secret: \[\].*secret: \[sid\].*nothing was sent`, "B")
	}

	apply(current, "secret: []")
	awaitJob(current, succeeds, "B")
	apply(current, "secret: [sid]")
	awaitJob(current, succeeds, "B", keyhash.Digest("B"))
}
