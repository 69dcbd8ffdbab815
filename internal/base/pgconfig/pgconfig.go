// Package pgconfig holds the settings of every connection to PostgreSQL.
package pgconfig

import (
	"maps"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Apply makes connections work through a transaction pooler, and with any DateStyle that the server has as its default.
func Apply(config *pgx.ConnConfig) {
	// Prepared statements would not survive a pooler. Without them results arrive as text, which pgx reads in one format only.
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	maps.DeleteFunc(config.RuntimeParams, func(name, _ string) bool { return strings.EqualFold(name, "DateStyle") })
	config.RuntimeParams["DateStyle"] = "ISO" // PgBouncer keeps it for each client
}
