package journal_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/journal"
)

func TestAFailedReplaceLeavesOnlyTheOldFile(t *testing.T) {
	for name, c := range map[string]struct{ write, flush error }{
		"the write fails": {write: syscall.ENOSPC},
		"the flush fails": {flush: syscall.ENOSPC},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "customers")
			require.NoError(t, os.WriteFile(file, []byte("old"), 0o600))

			err := journal.Replace(file, func(*os.File) error { return c.flush }, func(w io.Writer) error {
				_, err := io.WriteString(w, "a part")
				return errors.Join(err, c.write)
			})
			require.ErrorIs(t, err, syscall.ENOSPC)

			files, err := os.ReadDir(filepath.Dir(file))
			require.NoError(t, err)
			assert.Len(t, files, 1)
			content, err := os.ReadFile(file)
			require.NoError(t, err)
			assert.Equal(t, "old", string(content))
		})
	}
}
