package guide

import (
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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
