package quota_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/quota"
)

func TestLintWarnsOfACredentialThatIsNotSecret(t *testing.T) {
	const warning = "looks like a credential"
	lint := func(fields string) string {
		return strings.Join(quota.Lint(parse(t, "- {id: p, limit: 5/min, onStoreFailure: local, "+fields+"}")), "\n")
	}
	for name := range strings.FieldsSeq("authorization Authorization2 auth auth_header x-api-key api_key X-Gitlab-Token accessToken jwt cookie session_id client_secret") {
		assert.Contains(t, lint("key: [tenant, "+name+"]"), name+" "+warning)
		assert.NotContains(t, lint("key: "+name+", secret: "+name), warning)
	}
	for name := range strings.FieldsSeq("apiKey key key1 generic_key author authority auth_type tokens token_limit user") {
		assert.NotContains(t, lint("key: "+name), warning)
	}
}
