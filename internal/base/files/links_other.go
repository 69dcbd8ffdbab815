//go:build !unix

package files

func isUnlinked(string) bool { return false }
