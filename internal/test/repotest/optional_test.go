package repotest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheCompilerChecksEveryOptionalInterface(t *testing.T) {
	for _, pkg := range []string{"optional", "nodeapi"} {
		checks := git(t, "grep", "--untracked", "-ohE", `_ `+pkg+`\.\w+`, "--", "*.go", ":!*_test.go", ":!internal/model")

		for _, declared := range git(t, "grep", "--untracked", "-ohE", `^type \w+`, "--", "internal/model/"+pkg) {
			check := "_ " + pkg + "." + strings.TrimPrefix(declared, "type ")
			assert.Contains(t, checks, check, "add var %s = ... beside each implementation", check)
		}
	}
}
