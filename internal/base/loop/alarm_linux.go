package loop

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// alarm lets one thread sleep in the kernel, to within a few tens of microseconds, and lets others wake it.
type alarm struct{ rung atomic.Uint32 }

const futexWait, futexWake = 128, 129 // FUTEX_WAIT_PRIVATE and FUTEX_WAKE_PRIVATE

// sleep returns after d, or when ring has been called since the last sleep. It may return earlier.
func (a *alarm) sleep(d time.Duration) {
	timeout := syscall.NsecToTimespec(d.Nanoseconds())
	_, _, _ = syscall.Syscall6(syscall.SYS_FUTEX, uintptr(unsafe.Pointer(&a.rung)), futexWait, 0, uintptr(unsafe.Pointer(&timeout)), 0, 0)
	a.rung.Store(0)
}

func (a *alarm) ring() {
	if a.rung.Swap(1) == 0 {
		_, _, _ = syscall.RawSyscall(syscall.SYS_FUTEX, uintptr(unsafe.Pointer(&a.rung)), futexWake, 1)
	}
}
