package memstore

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAFloodOfKeysIsBounded(t *testing.T) {
	m := New()
	for i := range 1_000_100 {
		m.find(strconv.Itoa(i), 0).expires = time.Hour
	}
	assert.InDelta(t, 1_000_000, len(m.keys), 1)
}
