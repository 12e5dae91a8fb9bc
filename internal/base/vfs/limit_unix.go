//go:build unix

package vfs

import "syscall"

// MaxOpenFiles returns how many file descriptors this process can use.
func MaxOpenFiles() int64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return defaultMaxOpenFiles
	}
	return int64(min(uint64(limit.Cur), 1<<40))
}
