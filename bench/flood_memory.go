package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/weirhq/weir/internal/test/harness"
)

const smallNodeMiB = 256

// memoryLimit holds a node to smallNodeMiB.
type memoryLimit struct {
	node *harness.Server
	// cgroup is the directory of a child of this process's memory cgroup, if one could be made. That needs
	// cgroup v1 and the right to write there: under v2, a cgroup with processes cannot limit its children.
	cgroup string
}

var ownMemoryCgroup = regexp.MustCompile(`(?m)^\d+:memory:(.*)$`)

func newMemoryLimit(node *harness.Server) memoryLimit {
	cgroups, _ := os.ReadFile("/proc/self/cgroup") // missing where there are no cgroups
	if own := ownMemoryCgroup.FindSubmatch(cgroups); own != nil {
		if dir, err := os.MkdirTemp(filepath.Join("/sys/fs/cgroup/memory", string(own[1])), "weir-"); err == nil {
			return memoryLimit{node: node, cgroup: dir}
		}
	}
	return memoryLimit{node: node}
}

// restartNode applies the limit, which a node reads only at its start, and names the means.
// Without a cgroup, the node gets the GOMEMLIMIT that it would derive from one.
func (l memoryLimit) restartNode(ctx context.Context) (means string, err error) {
	l.node.Stop()
	if l.cgroup == "" {
		means = "GOMEMLIMIT"
		l.node.Env = append(l.node.Env, fmt.Sprintf("GOMEMLIMIT=%dMiB", smallNodeMiB*8/10))
	} else {
		means = "cgroup"
		enter := fmt.Sprintf(`echo %dM >"$0/memory.limit_in_bytes" && echo $$ >"$0/cgroup.procs" && exec "$@"`, smallNodeMiB)
		l.node.Args = append([]string{"sh", "-c", enter, l.cgroup}, l.node.Args...)
	}
	if err := l.node.Start(); err != nil {
		return "", err
	}
	return means, l.node.AwaitReady(ctx)
}

// remove ends the node, since only an empty cgroup can be removed.
func (l memoryLimit) remove() {
	l.node.Kill()
	if l.cgroup != "" {
		_ = os.Remove(l.cgroup) // an empty cgroup does no harm
	}
}

// peakMiB returns the largest resident set that any of the nodes has had.
func peakMiB(nodes []*harness.Server) (peak int, err error) {
	for _, n := range nodes {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
		if err != nil {
			return 0, fmt.Errorf("%s has ended, perhaps for lack of memory: %w", n.Name, err)
		}
		_, value, _ := strings.Cut(string(status), "VmHWM:")
		var kiB int
		if _, err := fmt.Sscan(value, &kiB); err != nil {
			return 0, fmt.Errorf("VmHWM of %s: %w", n.Name, err)
		}
		peak = max(peak, kiB>>10)
	}
	return peak, nil
}
