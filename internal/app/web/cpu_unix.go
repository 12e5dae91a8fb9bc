//go:build unix

package web

import (
	"syscall"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// cpuSeconds returns the processor time that the process has used.
func cpuSeconds() float64 {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return diagnose.Unknown
	}
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9
}
