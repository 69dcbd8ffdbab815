package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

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
	term.await(1, "explain --api-key sk_listed", "apiKey="+name+" is blocked")

	shown := term.ok(0, "customer show initech")
	assert.Contains(t, shown, name+" (blocked)")
	assert.Equal(t, 1, strings.Count(shown, "(blocked)"))
	assert.Contains(t, term.ok(0, "unblock apiKey="+name), "unblocked apiKey="+name)
}
