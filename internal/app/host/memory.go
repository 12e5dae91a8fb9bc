package host

import (
	"errors"
	"fmt"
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
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// unknownMemory is the memory size assumed for machines that do not report how much memory they have.
	unknownMemory = 2 << 30
	// memoryInterval is how often a node reads its memory limit, which Kubernetes and systemd can change while it runs.
	memoryInterval = 2 * time.Second
	// shortageLifetime is how long a node reports that memory has been short.
	shortageLifetime = 10 * time.Minute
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
	container, err := memlimit.FromCgroup()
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

// watchMemoryLimit resizes the budgets whenever the limit differs from the one that they were made for.
func (h *Host) watchMemoryLimit(layers config.Layers, sizes memory.Sizes) {
	ticker := time.NewTicker(memoryInterval)
	defer ticker.Stop()
	for {
		select {
		case <-h.closing:
			return
		case <-ticker.C:
		}
		readMemoryLimit()
		if latest := budgetSizes(layers); latest != sizes {
			sizes = latest
			h.resizeMemory(sizes)
		}
	}
}

func (h *Host) resizeMemory(sizes memory.Sizes) {
	h.Memory.Resize(sizes)
	if h.Config.Bucket != nil {
		h.Config.Bucket.Budget.SetLimit(bucketBytes(h.Memory))
	}
	h.boundSockets()
	callHook(h.Config.MemoryChanged)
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

func (h *Host) memoryProblems() (all []wire.HostProblem) {
	const moreBudget = "Give the node more memory, or restart it with a higher memory.budget.bytes or queued.max.request.bytes."
	stats := &h.Server.Stats
	if last, isRecent := recently(&stats.LastStalled); isRecent {
		all = append(all, wire.HostProblem{Kind: "request_memory_short",
			State: "has closed connections", Detail: "because memory for requests was short",
			Cause: fmt.Sprintf("It has closed %d, the last at %s. Their clients were too slow or too many, or their requests too large. "+
				"The node's log names them.", stats.Stalled.Load(), last),
			Remedy: moreBudget})
	} else if last, isRecent := recently(&stats.LastLongWait); isRecent {
		all = append(all, wire.HostProblem{Kind: "request_memory_short",
			State: "has delayed large requests", Detail: "because memory for requests was short",
			Cause:  fmt.Sprintf("Requests have waited for more than ten seconds, last at %s. Clients may time out and retry.", last),
			Remedy: moreBudget})
	}
	if last, isRecent := recently(&stats.LastStarved); isRecent {
		all = append(all, wire.HostProblem{Kind: "socket_buffers_short",
			State: "has slowed producers on high-latency links", Detail: "because memory for socket buffers was short",
			Cause: fmt.Sprintf("Their throughput needs larger receive buffers than fit in %s, last at %s.",
				bytesize.Format(h.Memory.SocketBuffers.Limit()), last),
			Remedy: "Raise the memory limit of the node's container."})
	}
	return all
}

// recently formats a time in Unix seconds, and reports whether it is within shortageLifetime.
func recently(seconds *atomic.Int64) (text string, isRecent bool) {
	at := time.Unix(seconds.Load(), 0)
	return at.UTC().Format(time.RFC3339), time.Since(at) <= shortageLifetime
}
