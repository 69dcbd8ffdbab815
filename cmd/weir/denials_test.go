package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const deniedPolicies = `
x-common: &common { scope: regional, onStoreFailure: closed }
policies:
  - { <<: *common, id: tighter, match: { api: read }, key: [customer], limit: 2/day, shadow: true }
  - { <<: *common, id: network, match: { api: sign-up }, key: [ip], ipv4Prefix: 24, ipv6Prefix: 48, limit: 2/day }
  - { <<: *common, id: names, match: { api: name }, key: [name, route], capacity: 0 }
  - { <<: *common, id: partners, match: { api: partner }, key: [partner], unlimited: true }
  - { <<: *common, id: partners-too, match: { api: partner }, key: [partner], limit: 1000/second, shadow: true }
`

func TestDenialsSayWhoWasDeniedAndWhen(t *testing.T) {
	t.Parallel()
	term, file := startTerminal(t), filepath.Join(t.TempDir(), "policies.yaml")
	require.NoError(t, os.WriteFile(file, []byte(deniedPolicies), 0o600))
	term.await(0, "policy apply -f "+file, "tighter: added")
	term.ok(0, "block ip=198.51.100.7")
	term.await(1, "explain api=read customer=initech ip=198.51.100.7", `(?s)is blocked.*tighter`)
	for _, subnet := range []string{"1", "2", "3", "4", "5"} {
		term.ok(1, "check api=read --api-key sk_listed")
		term.run(1, "check api=sign-up ip=2001:db8:7:"+subnet+"::/64")
		term.run(1, "check api=sign-up ip=64:ff9b::203.0.113."+subnet)
		term.run(1, "check ip=198.51.100.7")
	}
	for _, name := range []string{"<script>", "=1+1", "\x1b[2J\u202e"} {
		term.run(1, "check api=name route=/reset/token name="+name)
	}

	const minute = `\d{4}-\d\d-\d\d \d\d:\d\d \S+`
	term.await(0, "denials --policy tighter", `^SUBJECT .*\ncustomer=initech +initech +tighter \(shadow\) +limit +3 +`+minute+` +`+minute+`\n`)
	term.await(0, "denials --api-key sk_listed --since yesterday", `^MINUTE .*\n`+minute+` +customer=initech .*tighter`)
	term.await(0, "traffic --policy names --region us-east --since 7d", `(?s)^HOUR .*`+minute+` +us-east +0 +[1-3] `)
	term.await(0, "customer show --denials initech", `tighter \(shadow\)`)
	term.await(0, "denials --reason block --since 1h", `ip=198.51.100.7 +- +- +block +5 `)
	term.await(0, "denials ip=2001:db8:7:ffff::1 --by subject", `ip=2001:db8:7::/48 +- +network +limit +3 `)
	term.await(0, "denials 203.0.113.200 --by subject", `ip=203.0.113.0/24 +- +network +limit +3 `)
	term.await(0, "denials --policy names", `(?s)`+regexp.QuoteMeta(`name="\x1b[2J\u202e" `)+`.*name=<script> .*name==1\+1 `)
	all := term.ok(0, "denials --policy names -o json")
	assert.NotRegexp(t, "\x1b|\u202e|token", all)
	var answer struct{ Rows []struct{ Subject []string } }
	require.NoError(t, json.Unmarshal([]byte(all), &answer))
	assert.Equal(t, []string{"name=\x1b[2J\u202e"}, answer.Rows[0].Subject)

	for line, want := range map[string]string{
		"denials --since teatime":            `--since: cannot read "teatime"`,
		"denials --by hour":                  "--by: cannot be",
		"denials --policy tihgter":           `there is no policy "tihgter"`,
		"denials customer=intech":            `no customer "intech"`,
		"denials --until 2020-01-01T14:05Z":  "to 2020-01-01 14:05 UTC",
		"denials --policy network --limit 1": "and 3 denied checks in further rows",
	} {
		out, rest := term.run(0, line)
		assert.Contains(t, out+rest, want)
	}

	// An override and an explanation name the network that the policy counts.
	redisKey := term.await(1, "explain api=sign-up ip=2001:db8:7:9::/64", `in the logs: (\S+:network)`)
	term.await(1, "explain "+redisKey, `for ip=2001:db8:7:`)
	term.ok(0, "override set network ip=2001:db8:7:1::1 -n unlimited=true")
	term.await(0, "override list network", `2001:db8:7::/48`)
	term.await(1, "check api=sign-up ip=2001:db8:7:2::/64", `^allowed`)
	term.ok(0, "override delete network ip=2001:db8:7::/48")

	// Each round has a blocked address of its own, even if weir top takes until its timeout.
	rounds := int(callTimeout.Seconds())
	for round := range rounds {
		term.ok(0, fmt.Sprint("block ip=192.0.2.", round))
	}
	term.await(1, fmt.Sprint("explain ip=192.0.2.", rounds-1), "is blocked")

	out, _ := term.topDuring(1, func(round int) {
		term.run(1, fmt.Sprint("check api=partner partner=globex-", round))
		term.run(1, fmt.Sprint("check ip=192.0.2.", round))
	})
	assert.Regexp(t, `^MOST DENIED .*\n(ip=192.0.2.\d+ +blocked +1 +1 +0\n)+\nBUSIEST`, out)
	assert.Regexp(t, `partner=globex-\d+ +partners-too \(shadow\), partners \(unlimited\) +1 +0 +0`, out)
}
