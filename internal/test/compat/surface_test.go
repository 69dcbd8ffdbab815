//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

var (
	commandLine = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) +[A-Z]`)
	flagLine    = regexp.MustCompile(`(?m)^ +(?:-(\w), )?--([\w-]+)(?: (\S+))?  .*?(?:\(default (".*"|\S+)\))?$`)
	metricLine  = regexp.MustCompile(`(?m)^# TYPE weir_.*`)
)

type flagSpec struct{ shorthand, kind, standard string }

func flagsOf(help string) map[string]flagSpec {
	flags := map[string]flagSpec{}
	for _, m := range flagLine.FindAllStringSubmatch(help, -1) {
		flags[m[2]] = flagSpec{m[1], m[3], m[4]}
	}
	return flags
}

func TestReleasedFlagsRemain(t *testing.T) {
	t.Parallel()
	compared := 0
	for queue := []string{""}; len(queue) > 0; queue = queue[1:] {
		command := queue[0]
		args := append(strings.Fields(command), "--help")
		was, is := run(t, released, args...), run(t, current, args...)
		// An unknown subcommand prints its parent's help.
		assert.Regexp(t, `Usage:\s+weir`+command+`\s`, is, "weir%s was removed", command)
		flags := flagsOf(is)
		for name, want := range flagsOf(was) {
			compared++
			got, ok := flags[name]
			if want.shorthand == "" {
				got.shorthand = "" // a flag may gain one
			}
			if want.kind == "string" && (got.kind == "stringArray" || got.kind == "path") {
				got.kind = want.kind // these accept every string too
			}
			if name == "store-deadline" && want.standard == "5ms" && got.standard == "50ms" {
				got.standard = want.standard // the one exception in docs/upgrades.md
			}
			if assert.True(t, ok, "weir%s --%s was removed", command, name) {
				assert.Equal(t, want, got, "weir%s --%s changed its shorthand, type or default", command, name)
			}
		}
		for _, m := range commandLine.FindAllStringSubmatch(was, -1) {
			queue = append(queue, command+" "+m[1])
		}
	}
	require.Greater(t, compared, 100, "the help format was not understood")
}

// procedures lists all RPC paths. buf has checked that they include the released ones.
func procedures() []string {
	paths := []string{"/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"}
	protoregistry.GlobalFiles.RangeFilesByPackage("weir.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				paths = append(paths, fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(j).Name()))
			}
		}
		return true
	})
	return paths
}

// Each route that the release serves answers an empty request with the same status.
func TestReleasedRoutesAndMetricsRemain(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	run(t, current, "migrate", "--postgres", c.Database)
	oldCoordinator, newCoordinator := c.coordinator(t, released, "old"), c.coordinator(t, current, "new")
	oldNode, newNode := c.node(t, released, "us-old", oldCoordinator), c.node(t, current, "us-new", newCoordinator)
	c.admin(t, released, newCoordinator, "policy apply -f testdata/policies.yaml")
	awaitRevision(t, 1, oldNode, newNode)
	admitted(t, 2, customer("bucket", "a"), oldNode, newNode)

	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	h2c := &http.Client{Transport: &http.Transport{Protocols: &protocols}}
	defer h2c.CloseIdleConnections()
	compared := 0
	for was, is := range map[string]string{oldCoordinator.URL: newCoordinator.URL, oldNode.URL: newNode.URL, "http://" + oldNode.GRPC: "http://" + newNode.GRPC} {
		compare := func(method, path, contentType, body string) {
			want, _ := send(t, h2c, method+" "+was+path, contentType, body)
			if slices.Contains([]string{"404 Not Found", "415 Unsupported Media Type", "grpc 12"}, want) {
				return
			}
			compared++
			got, reply := send(t, h2c, method+" "+is+path, contentType, body)
			assert.Equal(t, want, got, "%s %s as %q: %.200s", method, path, contentType, reply)
		}
		for _, path := range procedures() {
			message, frame := "{}", "\x00\x00\x00\x00\x00"
			if strings.HasSuffix(path, "/Top") { // it would sample for several seconds
				message, frame = `{"seconds": 1}`, "\x00\x00\x00\x00\x02\x08\x01"
			}
			compare("POST", path, "application/grpc", frame)
			if was != "http://"+oldNode.GRPC {
				compare("POST", path, "application/json", message)
			}
		}
		for _, path := range []string{"/livez", "/readyz", "/metrics", "/v1/forward-auth", "/v1/forward-auth/policy=partner&deny=403"} {
			if was != "http://"+oldNode.GRPC {
				compare("GET", path, "", "")
			}
		}
	}
	require.Greater(t, compared, 60, "the released servers were not reached")
	assert.Subset(t, metricLine.FindAllString(newNode.get(t, "/metrics"), -1), metricLine.FindAllString(oldNode.get(t, "/metrics"), -1))
}
