//go:build !linux

package main

// monotonicNanos returns 0. The monotonic clock is only needed for the external client programs, which run only on
// Linux.
func monotonicNanos() int64 { return 0 }
