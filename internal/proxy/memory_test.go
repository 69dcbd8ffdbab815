//go:build !race

// The race detector makes a sync.Pool drop its buffers at random.

package proxy

import (
	"io"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// It is not parallel, because it counts the allocations of the process.
func TestMemoryDoesNotGrowWithABody(t *testing.T) {
	const parts = 2048
	part := []byte(strings.Repeat("x", 32<<10))
	s := startSite(t, startNode(t), echo)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c := s.send("POST /", "Content-Length: "+strconv.Itoa(parts*len(part)))
	go func() {
		for range parts {
			_, _ = c.Write(part)
		}
	}()
	echoed, err := io.Copy(io.Discard, c.reply().Body)
	runtime.ReadMemStats(&after)

	require.NoError(t, err)
	assert.EqualValues(t, parts*len(part), echoed)
	assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(echoed/16))
}
