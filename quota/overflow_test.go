package quota_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/quota"
)

func TestAnOverflowMustBeAbleToTakeTheCost(t *testing.T) {
	const base = "{ key: k, algorithm: quota, limit: 5, period: day, onStoreFailure: open }"
	policy := func(fields string) string { return "- { <<: " + base + ", " + fields + " }\n" }
	pro := policy("id: pro, match: { plan: pro }, overflow: spare")
	for document, problem := range map[string]string{
		pro:                                     "names spare, which is not a quota",
		pro + policy("id: spare, meter: pro"):   "counts on the same meter",
		pro + policy("id: spare, key: other"):   `counts by ["other"]`,
		pro + policy("id: spare, unit: cents"):  `counts the unit "cents"`,
		pro + policy("id: spare, bill: all"):    "remove bill from spare",
		pro + policy("id: spare, shadow: true"): "is a shadow policy",
		pro + policy("id: spare, overflow: more") + policy("id: more"):       "has an overflow itself",
		pro + policy("id: spare") + policy("id: prepaid, meter: spare"):      "prepaid charges directly",
		pro + policy("id: spare") + policy("id: daily, overflow: spare"):     "also takes the overflow of pro",
		policy("id: pro, soft: true, overflow: spare") + policy("id: spare"): "has no effect in a soft or shadow quota",
	} {
		_, err := quota.Parse([]byte(document))
		assert.ErrorContains(t, err, problem)
	}

	x := index(t, pro+policy("id: spare"))
	assert.Len(t, x.Resolve(map[string]string{"k": "1", "plan": "pro"}), 2)
	assert.Empty(t, x.Resolve(map[string]string{"k": "1", "plan": "free"}), "an overflow quota is charged in no other way")
}
