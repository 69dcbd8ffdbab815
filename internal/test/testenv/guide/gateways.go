package guide

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
)

// Patient lengthens the timeouts of a file in deploy/gateways, so that a busy machine does not look like an outage.
var Patient = strings.NewReplacer(
	" 2s", " 20s", " 5s", " 20s", "timeoutMs=350", "timeoutMs=19000",
	"connect_timeout 1s", "connect_timeout 10s", "upstream_timeout 1500ms", "upstream_timeout 15s",
	// With TLS.
	" 4s", " 40s", "timeout 4500ms", "timeout 45s", "read_timeout 5s", "read_timeout 50s",
)

// PatientScript edits ratelimit.lua. Its timeout must exceed those that Patient lengthens, or HAProxy repeats a slow check.
var PatientScript = []string{"timeout_ms = 25000", "timeout_ms = 250000"}

// Proxy runs an edited copy of a file in deploy/gateways until the test ends, and returns the proxy's address.
func Proxy(tb testing.TB, file, config string, env ...string) string {
	tb.Helper()
	address, err := testenv.Group(tb).Proxy(tb.Context(), harness.ProxyOptions{File: file, Config: config, Env: env, ScriptEdits: PatientScript})
	require.NoError(tb, err)
	return address
}

// WithRecipes applies recipes to config, the text of a file in deploy/gateways.
func WithRecipes(tb testing.TB, file, config string, recipes ...string) string {
	tb.Helper()
	config, err := harness.ApplyRecipes(tb.Context(), file, config, recipes...)
	require.NoError(tb, err)
	return config
}
