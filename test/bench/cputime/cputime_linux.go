// Package cputime measures the CPU time of other processes.
package cputime

import "golang.org/x/sys/unix"

// Seconds returns the CPU time of all threads of a process, including those that have exited. It has sub-microsecond
// precision, unlike /proc/PID/stat, which counts in steps of 10 ms. It returns 0 if there is no such process.
func Seconds(pid int) float64 {
	if pid == 0 {
		return 0
	}
	const scheduler = 2 // CPUCLOCK_SCHED in the kernel
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|scheduler), &t); err != nil {
		return 0
	}
	return float64(t.Sec) + float64(t.Nsec)/1e9
}
