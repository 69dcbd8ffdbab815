package quota_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
)

func TestOverdraftIsAcceptedOnlyWhereItHasAnEffect(t *testing.T) {
	const usual, open = "key: k, onStoreFailure: local, ", "key: k, onStoreFailure: open, "
	for fields, obstacle := range map[string]string{
		usual + "borrowWait: 1ms":        "",
		"key: k, onStoreFailure: open":   "",
		"key: k, onStoreFailure: closed": "onStoreFailure: closed",
		"onStoreFailure: local":          "no key",
		usual + "scope: regional":        "",
		usual + "scope: replicated":      "",
		usual + "borrowWait: 0s":         "",
		usual + "algorithm: sliding-log": "",
		usual + "enforcement: leased":    "enforcement: leased",
		usual + "subBuckets: 2":          "subBuckets",
		usual + "maxWait: 1s":            "maxWait",
		open + "scope: regional":         "scope: regional",
		open + "scope: replicated":       "scope: replicated",
		open + "borrowWait: 0s":          "borrowWait: 0s",
		open + "algorithm: sliding-log":  "sliding-log and onStoreFailure: open",
	} {
		before := parse(t, "- { id: p, limit: 60/min, "+fields+" }")
		p := before[0]
		require.Equal(t, obstacle == "", home.Overdraws(&p) || outage.KeptWhole(&p), fields)
		if obstacle == "" {
			after := parse(t, "- { id: p, limit: 60/min, overdraft: 'false', "+fields+" }")
			require.Equal(t, []string{"p: overdraft true (default) -> false"}, quota.Diff(before, after))
			require.Equal(t, !home.Overdraws(&p), slices.Contains(after[0].Features(), "wholeLimits"), "0.5.0 would skip %s", fields)
			continue
		}
		for _, value := range []bool{true, false} {
			p.Overdraft = &value
			problems := p.Validate()
			require.Len(t, problems, 1, fields)
			require.Equal(t, "overdraft", problems[0].Path)
			require.Contains(t, problems[0].Reason, obstacle)
		}
	}
}

func TestOverdraftOnAQuota(t *testing.T) {
	for fields, problems := range map[string]int{"local": 0, "open, key: k": 0, "closed": 1, "open, soft: true": 0, "local, borrowWait: 0s": 1} {
		p := parse(t, "- { id: p, algorithm: quota, period: month, limit: 9, onStoreFailure: "+fields+" }")[0]
		p.Overdraft = new(false)
		require.Len(t, p.Validate(), problems, fields)
	}
}

func TestOverdraftOnAConcurrencyLimit(t *testing.T) {
	for fields, problems := range map[string]int{"local, key: k": 0, "local": 1, "open, key: k": 1, "closed, key: k": 1} {
		p := parse(t, "- { id: p, algorithm: concurrency, limit: 9, onStoreFailure: "+fields+" }")[0]
		p.Overdraft = new(false)
		require.Len(t, p.Validate(), problems, fields)
		require.Contains(t, p.Features(), "wholeSlots")
	}
}
