//go:build !linux

package main

import "syscall"

func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// monotonicNanos returns 0. The monotonic clock is only needed for the external client programs, which run only on
// Linux.
func monotonicNanos() int64 { return 0 }
