package replica

import (
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
)

// Most responses point to ranges of files, and take no memory. Some have to copy their records, and a consumer that reads slowly
// keeps its copy for long. The connection charges a copy to the pool, but only once the response is ready. A fetch that is woken
// by a producer cannot wait for memory, either. So while the pool is full, a fetch copies only a few small batches. A consumer
// of larger ones gets an empty response after a moment, and asks again.
const (
	rationedCopyBytes = 16 << 10
	rationedCopyWait  = 50 * time.Millisecond
)

func (m *Manager) memoryIsShort() bool {
	return m.responses != nil && m.responses.Free() < 0
}

// mayCopy reports whether a consumer's response would hold the records at an offset in memory.
func (p *Partition) mayCopy(r *FetchRequest, log *storage.Log, offset int64) bool {
	isFiltered := p.settings.Load().Limits.Filtered() && !r.Stored
	isRemote := offset < log.LogStart()
	return isFiltered || isRemote || p.eraserAt(offset) != nil || !log.CanLend()
}

// rationCopy returns how many bytes a request may copy for a partition while memory is short.
func (r *FetchRequest) rationCopy(maxBytes int) int {
	r.throttle(rationedCopyWait)
	return max(min(maxBytes, rationedCopyBytes-r.copied), 0)
}
