package host

import (
	"math"
	"runtime"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/cleaner"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// unknownMemory is the memory size assumed for machines that do not report how much memory they have.
const unknownMemory = 2 << 30

// AvailableMemory returns the container's memory limit and true. If there is no limit, it returns the machine's total
// memory and false.
func AvailableMemory() (bytes int64, limited bool) { return availableMemory() }

// availableMemory caches its result, because finding the limits means reading several files, and the node needs the
// result three times during startup.
var availableMemory = sync.OnceValues(func() (bytes int64, limited bool) {
	machine, err := memlimit.FromSystem()
	if err != nil || machine == 0 {
		machine = unknownMemory
	}
	container, err := memlimit.FromCgroup()
	if err != nil || container == 0 || container >= machine {
		return int64(min(machine, math.MaxInt64)), false
	}
	return int64(container), true
})

// memoryBudget returns the limits for the memory that this node uses for its clients.
func memoryBudget(l config.Layers) *memory.Budget {
	available, _ := AvailableMemory()
	budget := memory.NewBudget(budgetBytes(l))
	budget.MaxPartitions = memory.MaxPartitions(available)
	if n := l.Int("queued.max.request.bytes"); n > 0 {
		budget.Connections = memory.NewPool(n)
	}
	return budget
}

func budgetBytes(l config.Layers) int64 {
	if total := l.Int("memory.budget.bytes"); total >= 0 {
		return total
	}
	available, _ := AvailableMemory()
	return memory.DefaultBudget(available)
}

// bucketBudget returns the memory with which the node's bulk jobs overlap their requests to the bucket.
func bucketBudget(l config.Layers) *bucket.Budget {
	return bucket.NewBudget(min(budgetBytes(l)/8, 512<<20))
}

// thisMachine returns what the defaults of compaction follow. Only GOMAXPROCS reflects the CPU limit of a container.
func thisMachine(l config.Layers) cleaner.Machine {
	return cleaner.Machine{Cores: min(runtime.NumCPU(), runtime.GOMAXPROCS(0)), MemoryBudget: budgetBytes(l)}
}
