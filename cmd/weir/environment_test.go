package main

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/headers"
)

const environmentPolicies = `
x-common: &common { onMissingKey: skip, onStoreFailure: closed }
x-rate: &rate { <<: *common, limit: 10/day, scope: regional }
policies:
  - { <<: *rate, id: rate, key: [customer] }
  - { <<: *rate, id: tenants, key: [tenant] }
  - { <<: *rate, id: pages, key: [customer, page] }
  - { <<: *common, id: credit, key: [customer], algorithm: quota, period: lifetime, limit: 1000000, borrowWait: 2s }
`

func TestArgumentsWinOverTheKeyInTheEnvironment(t *testing.T) {
	term := startTerminal(t)
	for _, id := range []string{"acme", "other"} {
		term.ok(0, "customer set "+id+" tenant=t-"+id)
		term.ok(0, "customer key add "+id+" --api-key sk_"+id)
	}
	term.ok(0, "policy apply --replace -f "+term.file(environmentPolicies))
	term.await(1, "explain --api-key sk_other", `tenants +allowed`)
	term.ok(1, "check --api-key sk_other --cost 7")
	redisKey := term.await(1, "explain tenant=t-acme", `in the logs: (\S+)`)

	t.Setenv("WEIR_API_KEY", "sk_other")
	for _, step := range []struct {
		server     int
		line, want string
	}{
		{1, "check customer=acme --cost 2", `rate +allowed +8 of 10`},
		{1, "settle acme --estimate 2 --cost 4", `rate +charged 2`},
		{1, "refund apiKey=" + headers.HashAPIKey("sk_acme"), `rate +refunded 1`},
		{1, "explain customer=acme", `rate +allowed +7 of 10`},
		{1, "reset tenant=t-acme", `reset tenants\n`},
		{1, "reset " + redisKey, `reset tenants\n`},
		{1, "reset --policy rate acme", `reset rate\n`},
		{1, "reset customer=acme", `reset .*rate`},
		{1, "explain acme", `rate +allowed +10 of 10`},
		{0, "grant credit acme --amount 5 --id g", `granted 5`},
		{0, "usage show credit customer=acme", `1000000 +5 `},
		{0, "usage show credit --customer acme", `1000000 +5 `},
		{0, "override set pages acme home -n limit=20/day", `ignored`},
		{0, "override set pages acme -n limit=20/day", `add page=VALUE`},
		{0, "override set tenants t-acme -n limit=20/day", `ignored`},
		{0, "override list pages acme", `acme home`},
		{0, "override list --search t-acme", `tenants +t-acme`},
		{0, "override delete tenants tenant=t-acme", `^2> note: .*\n$`},
		{0, "block customer=acme", `blocked customer=acme`},
		{0, "block list acme", `customer=acme`},
		{0, "unblock acme", `unblocked customer=acme`},
		{0, "block ip=203.0.113.7", `blocked ip=203.0.113.7`},
		{0, "customer show acme", `id +acme`},
		{0, "audit", `customer=acme|customer acme`},
		{0, "audit acme", `create +acme`},
		{0, "audit credit acme", `grant .* acme`},

		// The key completes arguments that name nobody, and its customer is untouched so far.
		{1, "explain page=home", `(?s)rate +allowed +3 of 10.*tenants +allowed +3 of 10`},
		{0, "customer show", `id +other`},
		{0, "override set pages home -n limit=30/day", `^set override pages .*\n$`},
		{0, "override list pages", `other home`},

		{1, "reset customer=acme --api-key sk_other", `belongs to another customer.*\nexit code 2`},
		{1, "reset acme --api-key sk_other", `belongs to another customer.*\nexit code 2`},
		{1, "reset tenant=t-acme --api-key sk_other", `belongs to another tenant.*\nexit code 2`},
		{1, "check customer=acme apiKey=sk_other", `belongs to another customer.*\nexit code 2`},
		{0, "grant credit acme --api-key sk_other --amount 5 --id h", `exit code 2`},
		{0, "usage show credit --customer acme --api-key sk_other", `not both`},
		{1, "reset customer=other --api-key sk_other", `reset .*rate`},
	} {
		out, rest := term.run(step.server, step.line)
		assert.Regexp(t, step.want, out+rest, step.line)
	}

	t.Setenv("WEIR_POLICY", "rate")
	t.Setenv("WEIR_CUSTOMER", "other")
	t.Setenv("WEIR_NODE", "http://127.0.0.1:1")
	assert.Equal(t, "reset tenants\n", term.ok(1, "reset "+redisKey))
	assert.Regexp(t, `1000000 +5 `, term.ok(0, "usage show credit acme"))
	term.ok(0, "override set rate acme -n limit=20/day")
}

func TestAFlagWinsOverItsAlternativeInTheEnvironment(t *testing.T) {
	for _, c := range []struct{ line, variable, flag, want string }{
		{"status --token-file f", "WEIR_TOKEN", "token", ""},
		{"status --token t", "WEIR_TOKEN_FILE", "token-file", ""},
		{"status --token t", "WEIR_SERVER", "server", "inherited"},
		{"migrate --postgres-file f", "WEIR_POSTGRES", "postgres", ""},
		{"token bootstrap root --secret-file f", "WEIR_POSTGRES", "postgres", ""},
		{"coordinator --secret-file f", "WEIR_POSTGRES", "postgres", "inherited"},
		{"regional --policies f", "WEIR_COORDINATOR", "coordinator", "[]"},
		{"override list --api-key k", "WEIR_SEARCH", "search", ""},
		{"customer set acme", "WEIR_REGION", "region", ""},
	} {
		t.Run(c.line, func(t *testing.T) {
			t.Setenv(c.variable, "inherited")
			root := newCLI(nil, io.Discard, io.Discard).root
			cmd, args, err := root.Find(strings.Fields(c.line))
			require.NoError(t, err)
			require.NoError(t, cmd.ParseFlags(args))
			require.NoError(t, root.PersistentPreRunE(cmd, nil))
			assert.Equal(t, c.want, cmd.Flag(c.flag).Value.String())
		})
	}
}

func TestAFlagThatIgnoresTheEnvironmentSaysSo(t *testing.T) {
	t.Setenv("WEIR_CAP", "calls=5")
	t.Setenv("WEIR_REGION", "eu") // as on a node's host
	var notes strings.Builder
	root := newCLI(nil, io.Discard, &notes).root
	cmd, _, err := root.Find([]string{"customer", "set"})
	require.NoError(t, err)

	require.NoError(t, root.PersistentPreRunE(cmd, nil))
	assert.Equal(t, "note: WEIR_CAP is ignored: give --cap on the command line\n", notes.String())
	assert.False(t, cmd.Flag("cap").Changed)
	assert.Contains(t, cmd.Flag("cap").Usage, "command line only")
	assert.NotContains(t, cmd.Flag("server").Usage, "command line only")
}
