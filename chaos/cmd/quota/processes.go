package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// processes runs programs for one experiment. The first failure cancels the
// experiment's context, which makes all later steps return at once.
type processes struct {
	dir     string // for logs and data
	fail    context.CancelCauseFunc
	running map[string]*exec.Cmd
}

func (p *processes) must(err error) {
	if err != nil {
		p.fail(err)
	}
}

func (p *processes) expect(holds bool, format string, args ...any) {
	if !holds {
		p.fail(fmt.Errorf(format, args...))
	}
}

// start runs a server. A nil environment inherits the driver's.
func (p *processes) start(ctx context.Context, name string, env []string, args ...string) {
	log, err := os.OpenFile(filepath.Join(p.dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600) //nolint:gosec // the driver's own directory
	if err != nil {
		p.fail(err)
		return
	}
	defer log.Close()
	cmd := command(ctx, env, args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		p.fail(err)
		return
	}
	p.running[name] = cmd
}

func (p *processes) signal(name string, s syscall.Signal) {
	if cmd := p.running[name]; cmd != nil {
		p.must(cmd.Process.Signal(s))
	}
}

func (p *processes) kill(names ...string) {
	for _, name := range names {
		if cmd := p.running[name]; cmd != nil {
			_ = cmd.Process.Kill() // it may have ended already
			_ = cmd.Wait()
			delete(p.running, name)
		}
	}
}

// output runs a command that must succeed.
func (p *processes) output(cmd *exec.Cmd) string {
	var out strings.Builder
	p.must(run(cmd, &out))
	return strings.TrimSpace(out.String())
}

func (p *processes) await(ctx context.Context, what string, done func() bool) {
	p.expect(poll(ctx, 2*time.Minute, done), "timed out waiting for %s", what)
}

func command(ctx context.Context, env []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...) //nolint:gosec // the driver's own commands
	cmd.Env = env
	return cmd
}

func run(cmd *exec.Cmd, out io.Writer) error {
	var stderr strings.Builder
	cmd.Stdout, cmd.Stderr = out, &stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, stderr.String())
	}
	return nil
}

func poll(ctx context.Context, timeout time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); sleep(ctx, 100*time.Millisecond+time.Since(began)/20) {
		if ctx.Err() != nil || time.Since(began) > timeout {
			return false
		}
	}
	return true
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

var portsTried atomic.Int64

// freeAddress avoids the ports of Go tests, and ephemeral ports, which a client could take while their server restarts.
func freeAddress(ctx context.Context) string {
	for {
		address := "127.0.0.1:" + strconv.Itoa(30000+(os.Getpid()*701+int(portsTried.Add(1)))%2700)
		if l, err := new(net.ListenConfig).Listen(ctx, "tcp", address); err == nil {
			_ = l.Close()
			return address
		}
	}
}
