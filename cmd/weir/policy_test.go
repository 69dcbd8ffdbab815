package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMigrationGuide runs the guide's commands on the guide's configuration.
func TestMigrationGuide(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/envoy-and-istio.md")
	require.NoError(t, err)
	files := map[string]string{}
	for _, m := range regexp.MustCompile("(?s)`([a-z.]+)`:\n\n```yaml\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		files[m[1]] = m[2]
	}
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("ratelimit.yaml", []byte(files["ratelimit.yaml"]), 0o600))
	t.Setenv("WEIR_SERVER", startServer(t))
	token, _ := typed(t, strings.Fields("token create root --role admin"))
	t.Setenv("WEIR_TOKEN", strings.TrimSpace(token))

	commands := regexp.MustCompile("\\$ weir (.*)\n([^$`]*)").FindAllStringSubmatch(string(page), -1)
	require.Len(t, commands, 3)
	for _, m := range commands {
		args, target, redirected := strings.Cut(m[1], " > ")
		stdout, stderr := typed(t, strings.Fields(args))
		if redirected {
			target, _, _ = strings.Cut(target, ".new && mv ")
			require.Equal(t, files[target], stdout)
			require.NoError(t, os.WriteFile(target, []byte(stdout), 0o600))
			stdout = ""
		}
		require.Equal(t, m[2], strings.ReplaceAll(stderr, "2> ", "")+stdout, m[1])
	}
}
