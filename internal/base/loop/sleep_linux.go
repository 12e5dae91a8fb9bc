package loop

import (
	"syscall"
	"time"
)

// sleep blocks the thread in the kernel. It is accurate to a few tens of microseconds.
func sleep(d time.Duration) {
	left := syscall.NsecToTimespec(d.Nanoseconds())
	for syscall.Nanosleep(&left, &left) == syscall.EINTR {
	}
}
