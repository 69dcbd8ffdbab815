package pgconfig_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/pgconfig"
)

func TestAMistakeIsNamedWithoutThePassword(t *testing.T) {
	for text, want := range map[string]string{
		`postgres://weir:hunter@hunter2@db/weir`:                    "@ as %40",
		`postgres://weir:hunter@hunter,hunter2@db/weir`:             "@ as %40",
		`postgres://weir:hunter@hunter/hunter2@db:5432`:             "@ as %40",
		`postgres://weir:12/hunter2@db/weir`:                        "/ as %2F",
		`postgres://weir:hunter/hunter2@db`:                         "/ as %2F",
		`postgres://weir:hunter%hunter2@db/weir`:                    "% as %25",
		`postgres://db:5432?password=hunter@hunter2`:                "@ as %40",
		`postgres://db/weir?password=hunter&hunter2`:                "percent-encode",
		`"postgres://weir:hunter2@db/weir?sslmode=disable"`:         "remove the quotes",
		`'postgres://weir:hunter@hunter2@db/weir'`:                  "remove the quotes",
		`"host=db password=hunter2"`:                                "remove the quotes",
		` postgres://weir:hunter2@db/weir?sslmode=disable`:          "must be postgres://",
		`postgresql+psycopg://weir:hunter2@db/weir?sslmode=disable`: "must be postgres://",
		`jdbc:postgresql://db/weir?password=hunter2`:                "must be postgres://",
		`host=db password=hunter hunter2 dbname=weir`:               "key=value",
		`host=db password = hunter2 connect_timeout=soon`:           "invalid connect_timeout",
		`postgres://weir:hunter2@db/weir?sslrootcert=missing.pem`:   "missing.pem",
		`postgres://weir:hunter2@db/weir?pool_max_conns=many`:       "pool_max_conns",
	} {
		t.Run(text, func(t *testing.T) {
			_, err := pgconfig.Parse(text)

			require.ErrorContains(t, err, want)
			assert.NotContains(t, err.Error(), "hunter")
		})
	}
}

func TestValidStringsKeepTheirMeaning(t *testing.T) {
	for _, text := range []string{
		``,
		`postgres://`,
		`postgresql://weir:p%40ss%2F@db:5432/weir?sslmode=disable&pool_max_conns=7`,
		`postgres://weir:p:a?s#s&=,"'@db/weir`,
		`postgres://weir%40server:pass@[::1]:5432,db2:5433/weir?target_session_attrs=read-write`,
		`postgres://weir:pass@db:5432/ann@example.com?sslmode=disable`,
		`postgres://weir:pass@db:5432/a%40b%2Fc`,
		`postgres://db:5432/weir?user=ann@server&password=p@ss/word`,
		`postgres://weir:pass@db?application_name=weir@m1:8080&app.owner=ann@m1/x&options=-c%20app.owner%3Dann@m1/x`,
		`postgres://weir:pass@/weir?host=/run/ann@example.com/project:region`,
		`postgres://weir@db/weir?search_path="ann@example.com",public`,
		` host=db user=ann@server password='p@ss w/rd "x"' dbname=a@b/c`,
		`host=db password=postgres://a:b@c/d@e/f`,
	} {
		t.Run(text, func(t *testing.T) {
			want, err := pgxpool.ParseConfig(text)
			require.NoError(t, err)

			got, err := pgconfig.Parse(text)

			require.NoError(t, err)
			assert.Equal(t, shown(want), shown(got))
			assert.Equal(t, want.ConnConfig.Password, got.ConnConfig.Password)
		})
	}
}

// shown is what the error of a connection can name.
func shown(config *pgxpool.Config) string {
	c := config.ConnConfig
	hosts := []string{c.Host}
	for _, fallback := range c.Fallbacks {
		hosts = append(hosts, fallback.Host)
	}
	return fmt.Sprint(c.User, hosts, c.Port, c.Database, c.RuntimeParams)
}

func TestAnyPasswordArrivesWholeOrIsRefused(t *testing.T) {
	const signs = `@/:?#&=,%[ "`
	var passwords []string
	for _, first := range signs {
		for _, second := range signs {
			for _, third := range signs {
				passwords = append(passwords, fmt.Sprintf("hunter%chunter%chunter%chunter", first, second, third))
			}
		}
	}

	for _, password := range passwords {
		for _, form := range []string{"postgres://weir:PASSWORD@db/weir", "postgres://weir:PASSWORD@db:5432?sslmode=disable"} {
			config, err := pgconfig.Parse(strings.Replace(form, "PASSWORD", password, 1))
			if err != nil {
				require.NotContains(t, err.Error(), "hunter", password)
			} else {
				require.NotContains(t, shown(config), "hunter", password)
				require.Equal(t, password, config.ConnConfig.Password)
			}

			config, err = pgconfig.Parse(strings.Replace(form, "weir:PASSWORD", url.UserPassword("weir", password).String(), 1))
			require.NoError(t, err, "the remedy works")
			require.Equal(t, password, config.ConnConfig.Password)
		}
	}
}
