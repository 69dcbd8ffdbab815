// Package filelock keeps two processes from using the same files. Its locks are those of flock(1).
package filelock

import (
	"errors"
	"os"
)

// ErrLocked says that the lock is taken.
var ErrLocked = errors.New("another process has the lock")

// Take locks a file until the result is closed, or the process ends. It creates the file if needed, and does not wait.
func Take(file string) (*os.File, error) {
	f, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE, 0o600) //nolint:gosec // the operator names it
	if err != nil {
		return nil, err
	}
	if err := tryLock(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
