package guide

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/testenv"
)

// Build compiles main packages, such as "cmd/weir", and returns the directory of the programs.
func Build(tb testing.TB, packages ...string) string {
	tb.Helper()
	dir := tb.TempDir()
	cmd := exec.CommandContext(tb.Context(), "go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", dir) //nolint:gosec // a temporary directory
	for _, p := range packages {
		cmd.Args = append(cmd.Args, "github.com/weirhq/weir/"+p)
	}
	out, err := cmd.CombinedOutput()
	require.NoError(tb, err, "%s", out)
	return dir
}

// Serve starts a command that was made with the test's context, and waits until it listens on address.
func Serve(tb testing.TB, cmd *exec.Cmd, address string) {
	tb.Helper()
	cmd.Stdout = tb.Output()
	cmd.Stderr = cmd.Stdout
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 10*time.Second
	require.NoError(tb, cmd.Start())
	tb.Cleanup(func() { _ = cmd.Wait() })
	require.Eventually(tb, func() bool {
		c, err := (&net.Dialer{}).DialContext(tb.Context(), "tcp", address)
		return err == nil && c.Close() == nil
	}, 20*time.Second, 20*time.Millisecond, "%s does not listen on %s", cmd.Path, address)
}

// Node runs the weir program in bin as a node with these policies and its own in-memory Redis.
// It returns the node's HTTP address once the node is ready.
func Node(tb testing.TB, bin, policies string, flags ...string) string {
	tb.Helper()
	file, address := filepath.Join(tb.TempDir(), "policies.yaml"), testenv.Address(tb)
	require.NoError(tb, os.WriteFile(file, []byte(policies), 0o600))
	cmd := exec.CommandContext(tb.Context(), filepath.Join(bin, "weir"), "regional", //nolint:gosec // built by the test
		"--policies", file, "--listen", address, "--grpc", testenv.Address(tb), "--gossip", testenv.Address(tb),
		"--redis", miniredis.RunT(tb).Addr(), "--store-deadline", "5s")
	cmd.Args = append(cmd.Args, flags...)
	Serve(tb, cmd, address)

	url := "http://" + address + "/readyz"
	if slices.Contains(flags, "--tls-cert") {
		url = "https://" + address + "/readyz"
	}
	require.Eventually(tb, func() bool {
		return exec.CommandContext(tb.Context(), "curl", "--fail", "--insecure", url).Run() == nil //nolint:gosec // the test's own node
	}, 20*time.Second, 20*time.Millisecond, "the node is not ready")
	return address
}
