//go:build compat

package compat

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// The old node syncs new records, and stops before the ledger has answered their first reports.
// The new node charges them before and after that, and may leave nothing to those reports.
func TestBillsAreExactWhenAnOldNodeStopsWhileTheLedgerLags(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	run(t, current, "migrate", "--postgres", c.Database)
	control := c.coordinator(t, current, "coordinator")
	file := filepath.Join(t.TempDir(), "large.yaml")
	policy := `policies: [{ id: large, match: { policy: large }, key: [customer], algorithm: quota, limit: 1000000, period: lifetime, onStoreFailure: closed }]`
	require.NoError(t, os.WriteFile(file, []byte(policy), 0o600))
	c.admin(t, current, control, "policy apply -f "+file)

	old := c.node(t, released, "us-old", control)
	next := c.node(t, current, "us-new", control)
	other := c.node(t, current, "eu-new", control)
	awaitRegions(t, 2, old, next, other)
	awaitRevision(t, 1, old, next, other)

	var accounts []*account
	for i := range 20 {
		accounts = append(accounts, &account{policy: "large", name: strconv.Itoa(i)})
	}
	spend := func(units int, nodes ...*server) {
		for _, a := range accounts {
			a.spend(t, units, nodes...)
		}
	}

	unlock := c.lockUsage(t)
	spend(1, old)
	require.Eventually(t, func() bool {
		return strings.Count(c.redis["eu"].Do(t, "KEYS", "*#quota:*"), "#quota:") >= len(accounts)
	}, time.Minute, 100*time.Millisecond, "the other region has the records")
	spend(3, next, old)
	old.Stop()
	spend(2, next)
	ended := time.Now()

	unlock()
	c.node(t, current, old.Name, control) // it reports what the old node has saved

	want := map[string]int{}
	for _, a := range accounts {
		want[a.name] = a.Used
	}
	require.Equal(t, want, c.firstCompleteExport(t, control, ended))
}

// lockUsage holds up the ledger's writes of usage, but not what nodes tell of their backlogs.
func (c *cluster) lockUsage(t *testing.T) (unlock func()) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), c.Database)
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), "BEGIN; LOCK TABLE usage_entries IN EXCLUSIVE MODE")
	require.NoError(t, err)

	return func() { require.NoError(t, conn.Close(t.Context())) }
}

// firstCompleteExport returns each customer's usage in the first export that is complete beyond a time.
func (c *cluster) firstCompleteExport(t *testing.T, coordinator *server, needed time.Time) map[string]int {
	t.Helper()
	file := filepath.Join(t.TempDir(), "complete-until")

	for ; ; time.Sleep(500 * time.Millisecond) {
		require.Less(t, time.Since(needed), 3*time.Minute, "the export never becomes complete")
		export := c.admin(t, current, coordinator, "usage export --format json --complete-until-file "+file)
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		if until, err := time.Parse(time.RFC3339, strings.TrimSpace(string(text))); err != nil || !until.After(needed) {
			continue
		}

		var rows []struct {
			Customer []string
			Used     int
		}
		require.NoError(t, json.Unmarshal([]byte(export), &rows))
		used := map[string]int{}
		for _, row := range rows {
			used[row.Customer[0]] += row.Used
		}
		return used
	}
}
