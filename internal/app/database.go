package app

import (
	"context"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/policystore/postgres"
)

// Database holds the flags that name PostgreSQL.
type Database struct{ url, file string }

// Register adds the flags.
func (d *Database) Register(f *pflag.FlagSet) {
	f.StringVar(&d.url, "postgres", "", "URL of the PostgreSQL database")
	f.StringVar(&d.file, "postgres-file", "", "file that holds the URL of the PostgreSQL database")
}

// URL returns the database's URL, which is empty when neither flag is set.
func (d *Database) URL() (string, error) { return credentials.Value("postgres", d.url, d.file) }

// CreateTokenInDatabase creates a token without a coordinator, and returns its secret.
func CreateTokenInDatabase(ctx context.Context, url string, t policystore.Token) (string, error) {
	pool, err := postgres.Open(ctx, url)
	if err != nil {
		return "", fmt.Errorf("--postgres: %w", err)
	}
	defer pool.Close()
	return policystore.New(postgres.New(pool)).CreateTokenAs(ctx, "(database access)", t)
}
