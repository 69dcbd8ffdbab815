package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/weirhq/weir/bench/internal/lab"
)

const smallNodeMiB = 256

var ownMemoryCgroup = regexp.MustCompile(`(?m)^\d+:memory:(.*)$`)

// peakMiB returns the largest resident set that any of the nodes has had.
func peakMiB(c *lab.Cluster) (peak int) {
	for _, n := range c.Nodes {
		c.Expect(n.Running(), "%s has ended, perhaps for lack of memory", n.Name)
		peak = max(peak, c.NumberAfter("VmHWM:", c.Read(fmt.Sprintf("/proc/%d/status", n.PID())))>>10)
	}
	return peak
}

// limitMemory stops a node, holds its next start to smallNodeMiB, and names the means. That is a child of this process's memory
// cgroup, which needs cgroup v1 and the right to write there: under v2, a cgroup with processes cannot limit its children.
// Otherwise the node gets the GOMEMLIMIT that it would derive from one.
func limitMemory(node lab.Node) (means string, remove func()) {
	node.Stop()
	cgroups, _ := os.ReadFile("/proc/self/cgroup") // missing where there are no cgroups
	if own := ownMemoryCgroup.FindSubmatch(cgroups); own != nil {
		if dir, err := os.MkdirTemp(filepath.Join("/sys/fs/cgroup/memory", string(own[1])), "weir-"); err == nil {
			enter := fmt.Sprintf(`echo %dM >"$0/memory.limit_in_bytes" && echo $$ >"$0/cgroup.procs" && exec "$@"`, smallNodeMiB)
			node.Args = append([]string{"sh", "-c", enter, dir}, node.Args...)
			return "cgroup", func() {
				node.Kill()        // only an empty cgroup can be removed
				_ = os.Remove(dir) //nolint:gosec // made above, and harmless if it stays
			}
		}
	}
	node.Env = append(node.Env, fmt.Sprintf("GOMEMLIMIT=%dMiB", smallNodeMiB*8/10))
	return "GOMEMLIMIT", node.Kill
}
