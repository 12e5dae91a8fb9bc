package main

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// childAttributes returns the attributes of all child processes. They get their own process group, so that Ctrl-C
// reaches only this process, and the kernel kills them when this process exits.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// monotonicNanos reads the monotonic clock, which all processes share.
func monotonicNanos() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now)
	return now.Nano()
}
