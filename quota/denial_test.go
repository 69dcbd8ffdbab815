package quota_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
)

func TestDenialsAndLocksAreValidated(t *testing.T) {
	const head = "- id: p\n  key: k\n  limit: 5/day\n  onStoreFailure: open\n  "
	long := strings.Repeat("ü", 151)
	for fields, want := range map[string]string{
		"lockFor: 1h":                                               "lockFor: is for algorithm sliding-log",
		"lockFor: 0s":                                               "lockFor: must be between",
		"denial: Pay.":                                              "denial: must be a mapping",
		"denial: {}":                                                "denial: is empty",
		"denial: { status: 0 }":                                     "denial.status: cannot be 0",
		"denial: { status: 503 }":                                   "use 402, 403 or 429",
		"denial: { message: ' ' }":                                  "denial.message: is empty",
		"denial: { message: Sorry, pay. }":                          "quote a value that contains a comma",
		`denial: { message: "a\r\nb" }`:                             "denial.message: must be one line",
		"denial: { message: " + long + " }":                         "denial.message: has 302 bytes",
		"denial: { url: 'javascript://a/b' }":                       "denial.url: must be",
		"denial: { url: a.example/b }":                              "denial.url: must be",
		"denial: { url: 'https://a/" + long + "' }":                 "denial.url: must be",
		"algorithm: quota\n  soft: true\n  denial: { status: 402 }": "denial: has no effect",
	} {
		_, err := quota.Parse([]byte(head + fields))
		assert.ErrorContains(t, err, want, fields)
	}

	policies := parse(t, head+"algorithm: sliding-log\n  lockFor: 1h\n  denial:\n    status: '403'\n    message: >\n      Sorry,\n      wait.\n")
	assert.Equal(t, quota.Denial{Message: "Sorry, wait.", Status: 403}, policies[0].Denial)
	text, err := quota.Marshal(policies)
	require.NoError(t, err)
	assert.Equal(t, policies, parse(t, string(text)))
}
