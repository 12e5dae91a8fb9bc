package daemon

import (
	"math"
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
	limitHeap()
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(busyGCPercent)
		pacer := &collectionPacer{setPercent: debug.SetGCPercent}
		pacer.watch()
	}
}

// heapShare is the percentage of a container's memory above which the garbage collector works harder. The rest is for
// memory that Go does not manage, such as page tables, and the socket buffers of producers that have to wait.
const heapShare = 70

// limitHeap sets GOMEMLIMIT from the container's memory limit, unless the user has set it.
func limitHeap() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	limit := int64(math.MaxInt64)
	if available, limited := host.AvailableMemory(); limited {
		limit = available / 100 * heapShare
	}
	debug.SetMemoryLimit(limit)
}

// startupTime is how long a node runs before releaseStartup frees the memory occupied by startup-only code.
const startupTime = 2 * time.Second
