package credentials

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
)

// A variable that is filled from a file often ends in a newline. Tokens are trimmed. Cluster secrets and
// passwords are not, because the other side may have the newline too.

// EndsInNewline includes the carriage return that a shell leaves of a Windows line end.
func EndsInNewline(value string) bool { return strings.TrimRight(value, "\r\n") != value }

// Newline describes the newline at the end of a setting, or returns nil if it has none.
func Newline(setting, value string) error {
	if !EndsInNewline(value) {
		return nil
	}
	return fmt.Errorf("%s ends in a newline, which counts as a part of it; remove the newline wherever the value is set", setting)
}

// WarnOfNewline logs the result of Newline. logger may be nil.
func WarnOfNewline(logger *slog.Logger, setting, value string) {
	if err := Newline(setting, value); err != nil {
		cmp.Or(logger, slog.Default()).Warn("a password may be refused", "cause", err)
	}
}
