// Package files explains why a process does not see what an operator has put in a file.
package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Explain adds the process's user to an error about a file's permissions. In a container, that is seldom the file's owner.
func Explain(err error) error {
	if _, ofFile := errors.AsType[*fs.PathError](err); !ofFile || !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return fmt.Errorf("%w; this process runs as uid %d and gid %d, so give one of them access to the file and its directory", err, os.Geteuid(), os.Getegid())
}

// Stale returns the files at or below a path that have been deleted or replaced, but that the path still leads to.
// That happens to a file that is mounted alone.
func Stale(path string) (stale []string) {
	if isUnlinked(path) && isUnlinked(path) { //nolint:staticcheck // the first look can meet a rename
		return []string{path}
	}

	entries, _ := os.ReadDir(path) // none for a file; the reader of a directory reports its errors
	for _, e := range entries {
		// A link could lead in a circle. Nobody reads hidden entries, and .git can be large.
		if e.Type()&fs.ModeSymlink == 0 && !strings.HasPrefix(e.Name(), ".") {
			stale = append(stale, Stale(filepath.Join(path, e.Name()))...)
		}
	}
	return stale
}
