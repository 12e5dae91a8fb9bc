package volume

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// Go's timers fire up to a millisecond late, which would double a request's latency. A short wait therefore blocks its
// thread in the kernel.
const shortWait = 10 * time.Millisecond

func sleepUntil(deadline time.Time) {
	for left := time.Until(deadline); left > 0; left = time.Until(deadline) {
		if left > shortWait {
			time.Sleep(left)
			continue
		}
		span := unix.NsecToTimespec(int64(left))
		_ = unix.Nanosleep(&span, nil) // a signal ends it early
	}
}

// allowBlockedThreads raises GOMAXPROCS. A thread that waits in the kernel, for a request or for its end, keeps its
// share of GOMAXPROCS for up to 10 ms. On a small machine, the next request would have to wait for that.
func allowBlockedThreads() { runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), 64)) }
