// Package logs lets a node inside a service write to that service's logger.
package logs

import (
	"cmp"
	"log/slog"
)

// To returns logger, or the current default if it is nil.
func To(logger *slog.Logger) *slog.Logger { return cmp.Or(logger, slog.Default()) }
