package daemon

import (
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

func TestWorkerWithLargeBuffersGetsALowPercentage(t *testing.T) {
	var percent atomic.Int64
	runtime.GC()
	paceWorker(func(p int) int { return int(percent.Swap(int64(p))) })
	before := percent.Load()
	buffer := make([]byte, 4*workerGarbageBytes)
	defer runtime.KeepAlive(buffer)
	harness.Eventually(t, "the percentage has fallen", func() bool {
		runtime.GC()
		return percent.Load() < min(before, 100)
	})
}
