package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheAdviceForAnOversizedFileWorks(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("WEIR_SERVER", startServer(t))
	token, _ := typed(t, strings.Fields("token create root --role admin"))
	t.Setenv("WEIR_TOKEN", strings.TrimSpace(token))

	write := func(file string, first, count int) {
		text := fmt.Appendf(nil, "x-p: &p {key: k, limit: 1/s, onStoreFailure: open, description: %s}\npolicies:", strings.Repeat("x", 1000))
		for i := range count {
			text = fmt.Appendf(text, "\n- {<<: *p, id: p%d}", first+i)
		}
		require.NoError(t, os.WriteFile(file, text, 0o600))
	}
	write("all.yaml", 0, 8200)
	write("a.yaml", 0, 4100)
	write("b.yaml", 4100, 4100)

	apply := func(files string) string {
		_, stderr := typed(t, strings.Fields("policy apply -f "+files))
		return stderr
	}
	require.Contains(t, apply("all.yaml"), "apply each with its own command")
	require.Contains(t, apply("a.yaml"), "revision 1 is in force")
	require.Contains(t, apply("b.yaml"), "revision 2 is in force")
}
