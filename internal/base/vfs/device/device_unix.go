//go:build unix

package device

import "syscall"

func ofDescriptor(descriptor uintptr) ID {
	var info syscall.Stat_t
	if syscall.Fstat(int(descriptor), &info) != nil {
		return Unknown
	}
	return ID(info.Dev)
}
