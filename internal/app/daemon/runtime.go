package daemon

import (
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
)

// tune tunes the Go runtime for a broker workload. With more threads than processors, network I/O continues while some
// threads wait for the disk. tune also makes garbage collection less frequent: buffers are pooled, so frequent
// collections would cost time and free little.
func tune() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 2) // the default respects the CPU limit of a container
	}
	limitHeap(host.HeapLimit(0))
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(busyGCPercent)
		pacer := &collectionPacer{setPercent: debug.SetGCPercent}
		pacer.watch()
	}
}

// limitHeap sets GOMEMLIMIT, unless the user has set it.
func limitHeap(bytes int64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(bytes)
	}
}

// startupTime is how long a node runs before releaseStartup frees the memory occupied by startup-only code.
const startupTime = 2 * time.Second
