package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyAddedLinesAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	for statement, count := range map[string]int{
		"if r.final = true; a {}":    1,
		"if a {} else if n++; b {}":  1,
		"if n += 2; a {}":            1,
		"switch n = 2; {}":           1,
		"x = a && b || c":            1,
		"f(a ||\nb && c)":            1,
		"if x := f(); a {}":          0,
		"x = (a && b) || c || d":     0,
		"x = a && (b || f(c && d))":  0,
		`x = "a && b || c" // x = 1`: 0,
	} {
		require.NoError(t, os.WriteFile("a.go", []byte("package a\nfunc f() {\n"+statement+"\n}\n"), 0o600))
		for hunk, want := range map[string]int{"+3": count, "+1,3": count, "+1,2": 0, "+3,0": 0} {
			findings, err := check(strings.NewReader("+++ a.go\n@@ -1 " + hunk + " @@\n"))
			require.NoError(t, err)
			assert.Len(t, findings, want, "%s in the hunk %s", statement, hunk)
		}
	}
}
