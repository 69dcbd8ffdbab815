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

func TestEveryBuildNamesAVersionOfTheChangelog(t *testing.T) {
	for recorded, want := range map[string]string{
		"":                                   source,
		"(devel)":                            source,
		"v0.9.0":                             "v0.9.0",
		"v0.0.0-20270103074128-3a074db6c2fb": source + "+3a074db",
		"v0.9.1-0.20270103074128-3a074db6c2fb+dirty": source + "+3a074db.dirty",
	} {
		if got := ofModule(recorded); got != want {
			t.Errorf("a build of %q reports %s, not %s", recorded, got, want)
		}
	}
}
