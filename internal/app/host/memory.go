package host

import (
	"errors"
	"math"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

const (
	// unknownMemory is the memory size assumed for machines that do not report how much memory they have.
	unknownMemory = 2 << 30
	// memoryInterval is how often a node reads its memory limit, which Kubernetes and systemd can change while it runs.
	memoryInterval = 2 * time.Second
	// rebalanceInterval is how often it adapts the limits that depend on its own use of memory.
	rebalanceInterval = 200 * time.Millisecond
	// heapPercent is the share of a container's memory above which the garbage collector works harder. The rest is for
	// memory that Go does not manage, such as page tables and socket buffers. With many of those, heap and sockets together
	// get heapAndSocketsPercent.
	heapPercent, heapAndSocketsPercent = 70, 88
	// minHeapPercent keeps the collector from running without pause.
	minHeapPercent = 40
)

// memoryLimit is the memory of the machine, or the container's limit if that is lower.
type memoryLimit struct {
	bytes     int64
	contained bool
}

// latestLimit caches the limit, because finding it means reading several files.
var latestLimit atomic.Pointer[memoryLimit]

// AvailableMemory returns the container's memory limit and true. If there is no limit, it returns the machine's total
// memory and false. The result is at most memoryInterval old while a node runs.
func AvailableMemory() (bytes int64, limited bool) {
	limit := latestLimit.Load()
	if limit == nil {
		limit = readMemoryLimit()
	}
	return limit.bytes, limit.contained
}

// readMemoryLimit updates latestLimit. An error, such as a lack of file descriptors, does not lift a limit that is known.
func readMemoryLimit() *memoryLimit {
	machine, machineErr := memlimit.FromSystem()
	if machineErr != nil || machine == 0 {
		machine = unknownMemory
	}
	container, err := cgroupLimit()
	isUnknown := machineErr != nil || err != nil && !errors.Is(err, memlimit.ErrNoLimit)
	if known := latestLimit.Load(); known != nil && known.contained && isUnknown {
		return known
	}
	limit := &memoryLimit{bytes: int64(min(machine, math.MaxInt64))}
	if err == nil && container != 0 && container < machine {
		limit = &memoryLimit{bytes: int64(container), contained: true}
	}
	latestLimit.Store(limit)
	return limit
}

// HeapLimit returns how many bytes the Go runtime may use while socket buffers take the given number.
func HeapLimit(sockets int64) int64 {
	available, limited := AvailableMemory()
	if !limited {
		return math.MaxInt64
	}
	onePercent := max(available/100, 1)
	percent := heapAndSocketsPercent - sockets/onePercent // whole percents, because each change stops the world
	return onePercent * min(max(percent, minHeapPercent), heapPercent)
}

// budgetSizes returns the sizes that follow from the memory limit and the settings.
func budgetSizes(l config.Layers) memory.Sizes {
	sizes := memory.Sizes{Total: l.Int("memory.budget.bytes"), Requests: l.Int("queued.max.request.bytes")}
	sizes.Available, sizes.Contained = AvailableMemory()
	if sizes.Total < 0 {
		sizes.Total = memory.DefaultBudget(sizes.Available)
	}
	return sizes
}

// bucketBytes returns the memory with which the node's bulk jobs overlap their requests to the bucket.
func bucketBytes(budget *memory.Budget) int64 { return min(budget.Total()/8, 512<<20) }

// cores returns the number of cores that the node can use. Only GOMAXPROCS reflects the CPU limit of a container.
// A node raises it by itself, so it counts beyond the machine's cores only if the user has set it.
func cores() int {
	if os.Getenv("GOMAXPROCS") != "" {
		return runtime.GOMAXPROCS(0)
	}
	return min(runtime.NumCPU(), runtime.GOMAXPROCS(0))
}

// watchMemoryLimit resizes the budgets whenever the limit differs from the one that they were made for. In between, it lends the
// clients what the other pools do not use, and takes their socket buffers off the heap's limit.
func (h *Host) watchMemoryLimit(layers config.Layers, sizes memory.Sizes) {
	ticker := time.NewTicker(rebalanceInterval)
	defer ticker.Stop()
	heap := HeapLimit(0)
	for tick := 1; ; tick++ {
		select {
		case <-h.closing:
			return
		case <-ticker.C:
		}
		if tick%int(memoryInterval/rebalanceInterval) == 0 {
			readMemoryLimit()
			if latest := budgetSizes(layers); latest != sizes {
				sizes = latest
				h.resizeMemory(sizes)
			}
		}
		h.Memory.Rebalance(h.Node.Image().PartitionCount())
		if latest := HeapLimit(h.Server.KernelBytes()); latest != heap && h.Config.LimitHeap != nil {
			heap = latest
			h.Config.LimitHeap(heap)
		}
	}
}

func (h *Host) resizeMemory(sizes memory.Sizes) {
	h.Memory.Resize(sizes)
	if h.Config.Bucket != nil {
		h.Config.Bucket.Budget.SetLimit(bucketBytes(h.Memory))
	}
	h.boundSockets()
	h.Config.Logger.Info("memory limit changed", "limit", bytesize.Format(sizes.Available), "budget", bytesize.Format(sizes.Total))
}

// boundSockets limits the kernel's buffers if the node runs in a container, whose limit includes them.
func (h *Host) boundSockets() {
	if h.Memory.SocketBuffers.Limit() == 0 {
		return
	}
	if err := h.Server.BoundSockets(h.boundable...); err != nil {
		h.Config.Logger.Warn("cannot limit the socket buffers, which count against the container's memory; "+
			"allow 128 KiB or more for each producer", "error", err)
	}
}

// BoundSocketsOf limits the kernel's buffers for an attached service's connections, as for the node's own. Only Config.Attach
// may call it. The listener must come from server.Listen.
func (h *Host) BoundSocketsOf(listener syscall.Conn) { h.boundable = append(h.boundable, listener) }
