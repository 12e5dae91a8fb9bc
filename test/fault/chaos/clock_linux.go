package main

import (
	"golang.org/x/sys/unix"
)

// monotonicNanos reads the monotonic clock, which all processes share.
func monotonicNanos() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now)
	return now.Nano()
}
