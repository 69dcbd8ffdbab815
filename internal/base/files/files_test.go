package files_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/files"
)

// Kubernetes writes a new folder, points the link ..data at it, and deletes the old one.
func TestAFolderThatKubernetesUpdatesIsNotStale(t *testing.T) {
	mount := t.TempDir()
	at := func(name string) string { return filepath.Join(mount, name) }
	require.NoError(t, os.Symlink("..data/token", at("token")))

	for version := range 3 {
		folder := fmt.Sprint("..", version)
		require.NoError(t, os.Mkdir(at(folder), 0o700))
		require.NoError(t, os.WriteFile(at(folder+"/token"), []byte(folder), 0o600))
		require.NoError(t, os.Symlink(folder, at("..data_tmp")))
		require.NoError(t, os.Rename(at("..data_tmp"), at("..data")))
		require.NoError(t, os.RemoveAll(at(fmt.Sprint("..", version-1))))

		assert.Empty(t, files.Stale(at("token")))
		assert.Empty(t, files.Stale(mount))
	}
}
