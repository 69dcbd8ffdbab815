package directory_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

func TestAKeyHasTheHashesThatWeirShowsElsewhere(t *testing.T) {
	hash, sent := keyhash.Of("raw"), headers.HashAPIKey("raw")
	reported := func(value string) string {
		return (&quota.Policy{Key: []string{"apiKey"}}).Customer(map[string]string{"apiKey": value})[0]
	}
	assert.Equal(t, sent, hash.Hex())
	assert.Equal(t, reported("raw"), hash.String())
	assert.Equal(t, reported(sent), hash.Rehashed().String())
	for _, text := range []string{"raw", hash.String()} {
		parsed, err := directory.ParseKey(text)
		require.NoError(t, err)
		assert.Equal(t, hash, parsed)
	}
	for _, text := range []string{"", "sha256:secret", "secret\n", strings.Repeat("secret", 1000)} {
		_, err := directory.ParseKey(text)
		require.ErrorIs(t, err, quota.ErrInvalid)
		assert.NotContains(t, err.Error(), "secret")
	}
}

func TestValidateNamesTheField(t *testing.T) {
	with := func(name, value string) directory.Customer {
		return directory.Customer{ID: "a", Attributes: map[string]string{name: value}}
	}
	require.NoError(t, (&directory.Customer{ID: "é 1", Details: directory.Details{Name: "=A", BillingDay: 31, TimeZone: "UTC"}, Attributes: map[string]string{"Sales rep": "x"}}).Validate())
	for want, c := range map[string]directory.Customer{
		"id: is empty":                        {},
		`id: cannot contain "="`:              {ID: "plan=pro"},
		"id: cannot start with sha256:":       {ID: "sha256:0123456789abcdef"},
		"id: has 129 bytes":                   {ID: strings.Repeat("a", 129)},
		"name: contains a line break":         {ID: "a", Details: directory.Details{Name: "\x1b[2J"}},
		"name: is not valid UTF-8":            {ID: "a", Details: directory.Details{Name: "\xff"}},
		"billingDay: cannot be 32":            {ID: "a", Details: directory.Details{BillingDay: 32}},
		`timeZone: "posix/CET" is unknown`:    {ID: "a", Details: directory.Details{TimeZone: "posix/CET"}},
		"region: starts or ends with white":   {ID: "a", Details: directory.Details{Region: "eu "}},
		"apiKey: a customer can have at most": {ID: "a", Keys: make([]directory.Key, 1001)},
		"customer: is reserved":               with("customer", "b"),
		"use --billing-day":                   with("Billing_Day", "1"),
		"Use weir customer key add":           with("old API key", "k"),
		"weir.known: names that start with":   with("weir.known", "true"),
		"plan: has 257 bytes":                 with("plan", strings.Repeat("a", 257)),
		"only in letter case":                 {ID: "a", Attributes: map[string]string{"tier": "1", "Tier": "2"}},
	} {
		err := c.Validate()
		require.ErrorIs(t, err, quota.ErrInvalid, want)
		assert.ErrorContains(t, err, want)
	}
}
