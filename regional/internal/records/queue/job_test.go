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
