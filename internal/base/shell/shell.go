// Package shell quotes values for the commands that Weir advises an admin to paste.
package shell

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^\w[\w.:@/=+-]*$`)

// Word makes a value, which a caller may have chosen, one argument for a POSIX shell.
func Word(value string) string {
	if plainWord.MatchString(value) {
		return value
	}
	return "'" + strings.ReplaceAll(value, "'", `'\''`) + "'"
}
