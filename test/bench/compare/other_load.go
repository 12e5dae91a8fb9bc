package main

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// otherCores names the result column that holds the number of cores that other programs used during a measurement.
const otherCores = "other_cores"

// measureOtherLoad starts a measurement. The returned function returns how many cores other programs have used since
// then. Kernel threads and time stolen by a virtual machine's host count as other programs.
func measureOtherLoad(children *processes) func() float64 {
	others := func() float64 { return busySeconds() - ownSeconds() - children.cpu() }
	began, before := time.Now(), others()
	return func() float64 { return max(0, others()-before) / time.Since(began).Seconds() }
}

// busySeconds returns the total busy time of all cores since boot.
func busySeconds() (seconds float64) {
	text, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(text), "\n")
	for i, field := range strings.Fields(line) {
		// The fields are: cpu user nice system idle iowait irq softirq steal guest guest_nice. user and nice include
		// guest and guest_nice.
		if i >= 1 && i <= 8 && i != 4 && i != 5 {
			ticks, _ := strconv.ParseFloat(field, 64)
			seconds += ticks / 100
		}
	}
	return seconds
}

// ownSeconds returns the CPU time of this process and of its child processes that have exited.
func ownSeconds() (seconds float64) {
	for _, target := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var use syscall.Rusage
		if syscall.Getrusage(target, &use) == nil {
			seconds += time.Duration(use.Utime.Nano() + use.Stime.Nano()).Seconds()
		}
	}
	return seconds
}
