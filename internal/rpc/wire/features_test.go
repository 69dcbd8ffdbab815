package wire

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/quota"
)

func TestOlderNodesLackDenialsAndLocks(t *testing.T) {
	p := &quota.Policy{LockFor: 1, Denial: quota.Denial{Status: 402}}
	assert.Equal(t, []string{"denial", "lockFor"}, MissingFeatures(p, namedFeatures+",11"), "as 0.6.0 announces them")
	leased := &quota.Policy{Algorithm: quota.Quota, Enforcement: quota.Leased}
	assert.Equal(t, []string{"leasedQuota"}, MissingFeatures(leased, namedFeatures+",14"), "as 0.7.0 announces them")
}

func TestNewFeaturesAreAnnouncedAsOneNumber(t *testing.T) {
	assert.Len(t, namedFeatures, 187, "add a new feature to numberedFeatures")
	own := []string{FeatureSchedules, FeatureRegions, FeatureWithdrawals, FeatureBackups, FeatureCustomers}
	for _, feature := range slices.Concat(quota.SupportedFeatures(), own, numberedFeatures) {
		assert.True(t, Supports(Features(), feature), "add %s to numberedFeatures", feature)
	}

	before := numberedFeatures
	defer func() { numberedFeatures = before }()
	numberedFeatures = append(slices.Clone(before), "next", "last")
	announce := func(more int) string { return namedFeatures + "," + strconv.Itoa(len(before)+more) }
	for announced, want := range map[string][3]bool{
		"":            {},
		namedFeatures: {true},
		announce(0):   {true},
		announce(1):   {true, true},
		announce(2):   {true, true, true},
		announce(900): {true, true, true},
	} {
		assert.Equal(t, want, [3]bool{Supports(announced, FeatureCustomers), Supports(announced, "next"), Supports(announced, "last")}, announced)
	}
}
