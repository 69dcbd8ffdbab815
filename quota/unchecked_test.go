package quota_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestUncheckedNamesTheMissingAttributes(t *testing.T) {
	for fields, want := range map[string][]string{
		`match: {plan: free}`:                       {"plan"},
		`match: {plan: [free, pro], model: "*"}`:    {"model", "plan"},
		`match: {plan: free, route: "/items/{id}"}`: {"plan"},
		`match: {plan: free, route: /other}`:        nil,
		`match: {route: "/items/*"}`:                nil,
		`match: {plan: free}, key: [k, tenant]`:     nil,
		`match: {plan: free}, key: []`:              nil,
		`match: {plan: free}, except: [{k: anna}]`:  nil,
	} {
		var got []string
		for _, missing := range single(t, fields).Unchecked(map[string]string{"k": "anna", "route": "GET /items/7"}) {
			got = append(got, missing...)
		}
		assert.Equal(t, want, got, fields)
	}
}
