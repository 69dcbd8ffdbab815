package queue

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/quota"
)

func TestBackgroundWorkKeepsTheDenialOfALaterCheck(t *testing.T) {
	now := time.Now()
	denied := Job{Usage: quota.Usage{Account: quota.Account{Limit: 938, At: now}, Denied: true, DeniedCost: 823}}
	restoring := JobFor(quota.Account{Limit: 1000, At: now.Add(-time.Minute)}, now)
	restoring.absorb(&denied)
	assert.Equal(t, denied.Usage, restoring.Usage)
}

func TestALateMarkDoesNotMakeAJobLookOvertaken(t *testing.T) {
	stored := quota.Copy{Version: quota.Version{Writer: "us@1", Changes: 9}}
	stored.Marks.Reported = 5
	waiting := Job{Version: quota.Version{Writer: "us@1", Changes: 6}}
	late := Job{Version: quota.Version{Writer: "us@1", Changes: 3}}
	assert.True(t, late.IsOvertaken(&stored))

	late.absorb(&waiting)
	assert.False(t, late.IsOvertaken(&stored))
}
