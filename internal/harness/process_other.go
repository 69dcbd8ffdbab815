//go:build !linux

package harness

import "syscall"

// Only Linux can signal a process when its parent ends.
func endWithParent(syscall.Signal) *syscall.SysProcAttr { return &syscall.SysProcAttr{} }
