package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/control"
	services "github.com/weirhq/weir/internal/rpc/control"
	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/policystore/postgres"
)

// The database is shared with programs that replicate it, and that need other output formats.
func TestADatabaseWithOtherSettings(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("needs PostgreSQL and PgBouncer")
	}
	database, err := testenv.Group(t).Postgres(t.Context(), harness.Host{},
		"wal_level=logical", "DateStyle=SQL,DMY", "IntervalStyle=sql_standard", "TimeZone=Asia/Kolkata", "bytea_output=escape")
	require.NoError(t, err)
	admin, err := pgx.Connect(t.Context(), database.URL)
	require.NoError(t, err)
	_, err = admin.Exec(t.Context(), `CREATE PUBLICATION everything FOR ALL TABLES; CREATE SCHEMA pooled; CREATE ROLE stranger LOGIN`)
	require.NoError(t, err)
	require.NoError(t, admin.Close(t.Context()))

	open := func(url string) *control.Stores {
		pool, err := postgres.Open(t.Context(), url)
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		_, err = postgres.Probe(t.Context(), pool)
		require.NoError(t, err)
		return control.New(control.Config{Rows: control.InPostgres(pool)})
	}
	for _, url := range []string{database.URL + "&datestyle=German", testenv.PgBouncer(t, database.URL+"&search_path=pooled")} {
		code, _, stderr := applyFile(t, monthlyQuota, "migrate", "--postgres", url, "--apply-policies")
		require.Zero(t, code, stderr)
		stores, mux := open(url), http.NewServeMux()
		services.Route(mux, stores)
		server := httptest.NewServer(mux)
		t.Cleanup(server.Close)
		for _, step := range []struct{ command, want string }{
			{"override set monthly tenant=acme -n limit=5 --expires 1d", ""},
			{"override list", "acme"},
			{"block ip=192.0.2.1 --for 1h", ""},
			{"audit", "override"},
		} {
			var out strings.Builder
			require.Zero(t, newCLI(nil, &out, &out).run(t.Context(), strings.Fields(step.command+" --server "+server.URL)), "%s: %s", step.command, &out)
			assert.Contains(t, out.String(), step.want)
		}
		_, err := stores.Policies.Store.CreateTokenAs(t.Context(), "test", policystore.Token{Name: "ann", Role: policystore.Admin})
		require.NoError(t, err)
		occupyServerConnections(t, url)
		tokens, err := stores.Policies.Store.Tokens(t.Context())
		require.NoError(t, err)
		assert.Len(t, tokens, 1)
	}

	_, err = open(database.URL + "&user=stranger").Policies.Store.Newest(t.Context())
	assert.ErrorContains(t, err, "the role that ran weir migrate")
}

// occupyServerConnections makes a pooler serve the next query on a connection that no client has used.
func occupyServerConnections(t *testing.T, url string) {
	t.Helper()
	for range 4 {
		conn, err := pgx.Connect(t.Context(), url)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		_, err = conn.Begin(t.Context())
		require.NoError(t, err)
	}
}
