//go:build !linux && !darwin

package transfer

// unacknowledged returns 0, so only the steps of a write show an upload's progress.
func unacknowledged(uintptr) int64 { return 0 }
