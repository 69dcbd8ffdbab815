package version

import (
	"runtime/debug"
	"testing"
)

func TestAServiceReportsTheVersionOfWeir(t *testing.T) {
	weir := debug.Module{Path: "github.com/weirhq/weir", Version: "v0.9.0"}
	for name, info := range map[string]*debug.BuildInfo{
		"weir itself":   {Main: weir},
		"a service":     {Main: debug.Module{Version: "v7.0.0"}, Deps: []*debug.Module{&weir}},
		"a replacement": {Deps: []*debug.Module{{Path: weir.Path, Version: "v0.0.0", Replace: &weir}}},
	} {
		if got := weirIn(info).Version; got != weir.Version {
			t.Errorf("%s reports %s", name, got)
		}
	}
}
