package tokens

import (
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
)

func TestQueuesOfAFloodOfKeysAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queues borrowQueues
		for i := range 200_001 {
			queues.get(Bucket{Key: strconv.Itoa(i)})
		}
		assert.Nil(t, queues.find("99999"))
		assert.NotNil(t, queues.find("100000"))
	})
}
