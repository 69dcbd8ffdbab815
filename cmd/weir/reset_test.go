package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

const resetPolicies = `
x-all: &all { onStoreFailure: closed }
policies:
  - { <<: *all, id: rate, key: customer, limit: 5000/day, scope: regional }
  - { <<: *all, id: team, key: team, algorithm: sliding-log, limit: 1/day, borrowWait: 2s }
  - { <<: *all, id: calls, key: customer, algorithm: quota, limit: 1000/year, soft: true, borrowWait: 2s }
`

func TestAResetOfACustomerKeepsTheBillAndSharedLimits(t *testing.T) {
	term := startTerminal(t)
	term.ok(0, "policy apply --replace -f "+term.file(resetPolicies))
	term.ok(0, "customer set acme team=red")
	term.ok(0, "customer key add acme --api-key sk_acme")
	for node := 1; node <= 3; node++ { // the check, the console and the reset involve them all
		term.await(node, "explain --api-key sk_acme", `team +allowed`)
	}
	term.ok(1, "check customer=acme --cost 4000")

	page := term.lookUp("customer=acme")
	for _, action := range []string{"Reset", "Reset for everybody", "Waive usage"} {
		assert.Contains(t, page, "<summary>"+action+"</summary>")
	}

	for _, subject := range []string{"customer=acme", "--api-key sk_acme"} {
		out, rest := term.run(1, "reset "+subject)
		assert.Equal(t, "reset rate\n", out)
		assert.Regexp(t, `policy calls is a quota, and was not reset; .*\n.*policy team is shared with others, and was not reset; `, rest)
	}
	_, rest := term.run(1, "reset customer=acme team=red")
	assert.Contains(t, rest, "policy team was not reset, since Weir cannot tell whether callers share its team; to reset it, add --policy team")
	term.await(1, "explain customer=acme", `(?s)team +denied.*rate +allowed +5000 of 5000`)
	term.await(0, "usage export calls", `,4000,1000,0,0,3000,`)

	assert.Equal(t, "reset calls, team\n", term.ok(1, "reset customer=acme --policy calls,team"))
	term.await(1, "explain customer=acme", `team +allowed +1 of 1`)
	term.await(0, "usage export calls", `,4000,1000,0,4000,0,`)
}
