//go:build linux && amd64

// Command shiftedclock is gregor with a wall clock that a test can shift while it runs. Only this process sees the shift, in
// all of its code, TLS included. As on a machine whose clock is set, timers and the monotonic clock are not affected.
//
// The variable CLOCK_SHIFT_FILE names a file with the shift in seconds, as a 64-bit integer. harness.ClockFile writes it.
//
// Linux's time namespaces cannot shift the wall clock, and a changed package time would have every package compiled again.
// So the program replaces the function through which the Go runtime asks the kernel for the time.
package main

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"unsafe"

	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
)

func main() {
	if file := os.Getenv("CLOCK_SHIFT_FILE"); file != "" {
		if err := shiftClock(file); err != nil {
			fmt.Fprintln(os.Stderr, "shift the clock:", err)
			os.Exit(1)
		}
	}
	os.Exit(cli.Main(builtin.Plugins, command.ProcessEnvironment(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

func shiftClock(name string) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	shared, err := syscall.Mmap(int(file.Fd()), 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return err
	}
	if !interceptClock((*int64)(unsafe.Pointer(&shared[0]))) {
		return errors.New("the kernel has no vDSO")
	}
	return nil
}

// interceptClock makes the runtime add *seconds to the wall clock, and reports whether that is possible.
func interceptClock(seconds *int64) bool

// shiftedClockGettime is clock_gettime with the shift. It has C's calling convention, and only the runtime calls it.
func shiftedClockGettime()

var _ = shiftedClockGettime // used by the assembly code
