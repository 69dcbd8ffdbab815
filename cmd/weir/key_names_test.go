package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
)

func TestABlockedKeyKeepsTheNameThatItsCustomerLists(t *testing.T) {
	t.Parallel()
	term := startTerminal(t)
	name := keyhash.Digest("sk_listed")
	stored := keyhash.Of("sk_listed").Rehashed().String()
	term.ok(0, "customer key add initech --api-key sk_safe")

	assert.Contains(t, term.ok(0, "block apiKey="+name), "blocked apiKey="+name)
	assert.Contains(t, term.ok(0, "block list"), "apiKey="+name)
	assert.Contains(t, term.ok(0, "block list -o json"), stored, "scripts get the stored digest")
	assert.Contains(t, term.ok(0, "audit --kind block"), name)
	assert.NotContains(t, term.ok(0, "audit --kind block"), stored)
	assert.Contains(t, term.ok(0, "audit apiKey "+name), name, "the printed name selects its entries")
	assert.Contains(t, term.ok(0, "audit apiKey "+stored), name)
	term.await(1, "explain --api-key sk_listed", "apiKey="+name+" is blocked .* weir unblock apiKey=sha256:")

	shown := term.ok(0, "customer show initech")
	assert.Contains(t, shown, name+" (blocked)")
	assert.Equal(t, 1, strings.Count(shown, "(blocked)"))
	assert.Contains(t, term.ok(0, "unblock apiKey="+name), "unblocked apiKey="+name)
}

func TestTheCommandThatEndsABlockIsQuotedForTheShell(t *testing.T) {
	for id, argument := range map[string]string{"acme": "customer=acme", "a$(id)b": "'customer=a$(id)b'", "Anna's; x": `'customer=Anna'\''s; x'`} {
		_, printed, _ := strings.Cut(describeBlock(nil, &weirv1.Blocked{Attribute: "customer", Value: id}), "weir unblock ")
		assert.Equal(t, argument, printed)
	}
}
