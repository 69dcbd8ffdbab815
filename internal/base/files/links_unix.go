//go:build unix

package files

import "syscall"

func isUnlinked(path string) bool {
	var stat syscall.Stat_t
	return syscall.Stat(path, &stat) == nil && stat.Nlink == 0
}
