package daemon

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"

	"github.com/gregorhq/gregor/internal/app/host"
)

// Most connectors allocate heavily but keep little, so with Go's default, collections would take a fifth of their throughput. A
// high GOGC would multiply the memory of sinks that have large buffers. So a worker allows a fixed amount of garbage, or a share
// of its live heap if that is more.
const (
	workerGarbageBytes   = 88 << 20
	workerGarbagePercent = 50
	// leastHeapBytes is what Go multiplies by GOGC if the live heap is smaller.
	leastHeapBytes = 4 << 20
)

// TuneWorkerHeap paces the garbage collection of a process that runs connectors, unless the user has set GOGC.
var TuneWorkerHeap = sync.OnceFunc(func() {
	limitHeap(host.HeapLimit(0))
	if os.Getenv("GOGC") == "" {
		paceWorker(debug.SetGCPercent)
	}
})

// paceWorker sets the percentage now, and after each collection.
func paceWorker(setPercent func(int) int) {
	runtime.AddCleanup(new(*byte), paceWorker, setPercent)
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}}
	metrics.Read(samples)
	var live uint64
	for _, s := range samples {
		live += s.Value.Uint64()
	}
	setPercent(max(workerGarbagePercent, int(100*workerGarbageBytes/max(live, leastHeapBytes))))
}
