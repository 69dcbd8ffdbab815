package testenv

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Process is a server that runs on this host for one test.
type Process struct {
	cmd    *exec.Cmd
	log    string
	exited chan struct{}
}

// StartProcess starts cmd and waits until addr accepts connections. The process is
// killed when the test ends, and its output is logged if the test failed.
func StartProcess(tb testing.TB, cmd *exec.Cmd, addr string) *Process {
	tb.Helper()
	short(tb)
	if cmd.Err != nil {
		unavailable(tb, cmd.Path, cmd.Err)
	}
	p := &Process{cmd: cmd, log: filepath.Join(tb.TempDir(), "log"), exited: make(chan struct{})}
	log, err := os.Create(p.log)
	require.NoError(tb, err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	require.NoError(tb, cmd.Start())
	go func() {
		defer close(p.exited)
		_ = cmd.Wait() // it normally ends by a signal
	}()
	tb.Cleanup(func() {
		p.Kill()
		if tb.Failed() {
			tb.Logf("output of %s:\n%s", cmd, p.Output(tb))
		}
	})
	for timeout := time.After(time.Minute); ; {
		if conn, err := (&net.Dialer{}).DialContext(tb.Context(), "tcp", addr); err == nil {
			_ = conn.Close()
			return p
		}
		select {
		case <-p.exited:
			tb.Fatalf("testenv: %s exited: %s", cmd.Path, cmd.ProcessState)
		case <-timeout:
			tb.Fatalf("testenv: %s does not listen on %s", cmd.Path, addr)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// Output returns what the process has written to stdout and stderr so far.
func (p *Process) Output(tb testing.TB) string {
	tb.Helper()
	text, err := os.ReadFile(p.log)
	require.NoError(tb, err)
	return string(text)
}

// Stop shuts the process down gracefully and waits for it.
func (p *Process) Stop() { p.end(syscall.SIGTERM) }

// Kill ends the process at once and waits for it.
func (p *Process) Kill() { p.end(syscall.SIGKILL) }

func (p *Process) end(signal os.Signal) {
	_ = p.cmd.Process.Signal(signal) // fails only if it has exited
	<-p.exited
}
