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

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// quotasSchema is that of the first release that accepts a borrowWait above 300ms.
const quotasSchema = 4

// homePolicies writes a policy file and returns its path. Nothing refills during a test, so all counts are exact.
// The longest borrowWait keeps a check from passing on credit after a slow heartbeat.
func homePolicies(t *testing.T) string {
	t.Helper()
	borrowWait := "2s"
	if schema < quotasSchema {
		borrowWait = "300ms"
	}
	path := filepath.Join(t.TempDir(), "homes.yaml")
	require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, `policies:
  - { id: follows, match: { policy: follows }, key: [customer], capacity: 90, refillPerDay: 90, borrowWait: %s, onStoreFailure: local }
`, borrowWait), 0o600))
	return path
}

// homeOf returns the region that a look names as the home of a customer's bucket, or "".
func homeOf(t *testing.T, via *server, name string) string {
	t.Helper()
	res, err := via.Check(t.Context(), &weirv1.CheckRequest{Attributes: customer("follows", name), Look: true})
	require.NoError(t, err)
	if part := res.GetDecisions()[0].GetParts()[0]; part.GetHome() {
		return part.GetRegion()
	}
	return ""
}

// Buckets have learned homes when a released node joins, and when all nodes are rolled back.
func TestHomesStayWithinTheLimitThroughARollback(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	coordinator := c.coordinator(t, released, "old")
	c.admin(t, released, coordinator, "policy apply -f "+homePolicies(t))
	nodes := make([]*server, 3)
	replace := func(binary string, which ...int) {
		for _, i := range which {
			if nodes[i] != nil {
				nodes[i].Stop()
			}
			nodes[i] = c.node(t, binary, []string{"us-1", "eu-1", "ap-1"}[i], coordinator)
		}
		awaitRegions(t, 3, nodes...)
		awaitRevision(t, 1, nodes...)
	}
	spend := func(checks int, name string, via ...*server) int {
		return admitted(t, checks, customer("follows", name), via...)
	}
	replace(current, 0, 1, 2)
	// A node claims nothing until each region has answered its heartbeats.
	probes := 0
	require.Eventually(t, func() bool {
		probes++
		spend(10, fmt.Sprint("probe ", probes), nodes[0])
		return homeOf(t, nodes[2], fmt.Sprint("probe ", max(1, probes-1))) == "us"
	}, time.Minute, 200*time.Millisecond)
	for name, checks := range map[string]int{"mixed": 20, "rolled back": 20, "spent": 90} {
		require.Equal(t, checks, spend(checks, name, nodes[0]))
		require.Eventually(t, func() bool { return homeOf(t, nodes[2], name) == "us" }, time.Minute, 20*time.Millisecond, name)
	}
	won, err := nodes[0].Metric(t.Context(), "weir_homes_won_total")
	require.NoError(t, err)
	assert.GreaterOrEqual(t, won, 3.0)

	replace(released, 1)
	assert.Equal(t, 30, spend(100, "mixed", nodes...), "the home's share of the balance")
	assert.Equal(t, 40, spend(40, "new", nodes[0]))
	assert.Empty(t, homeOf(t, nodes[0], "new"))
	assert.Equal(t, 50, spend(60, "new", nodes...))

	replace(released, 0, 2)
	assert.Equal(t, 30, spend(100, "rolled back", nodes...))
	assert.Zero(t, spend(6, "spent", nodes...))

	replace(current, 0, 1, 2)
	for _, name := range []string{"mixed", "rolled back", "spent", "new"} {
		assert.Zero(t, spend(6, name, nodes...), name)
	}
}
