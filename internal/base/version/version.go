// Package version names the running build of Weir.
package version

import (
	"cmp"
	"runtime/debug"
)

// release is set by the linker: -ldflags "-X github.com/weirhq/weir/internal/base/version.release=v1.2.3".
var release string

const unknown = "(devel)"

// String returns the release, or else the module version that the Go tool recorded.
func String() string {
	if release != "" {
		return release
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return unknown
	}
	return cmp.Or(weirIn(info).Version, unknown)
}

// weirIn returns Weir's module. It is a dependency when a node runs inside a service.
func weirIn(info *debug.BuildInfo) *debug.Module {
	for _, dependency := range info.Deps {
		if dependency.Path == "github.com/weirhq/weir" {
			return cmp.Or(dependency.Replace, dependency)
		}
	}
	return &info.Main
}
