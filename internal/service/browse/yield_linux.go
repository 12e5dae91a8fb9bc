package browse

import "syscall"

// yield lets other threads use this thread's core. A search keeps a core busy, and the kernel would otherwise keep the
// threads that serve producers waiting for milliseconds.
func yield() { _, _, _ = syscall.Syscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) }
