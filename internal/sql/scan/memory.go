package scan

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/bytesize"
)

// entrySize estimates what a map needs for an entry beside its key's bytes, with the room that it keeps for growing.
const entrySize = 96

const (
	// reserveStep is what a query takes of the shared memory beyond its need, so that few of its rows touch that.
	reserveStep = 16 << 10
	// smallQuery is the most memory that a query can have beyond Shared.largeLimit.
	smallQuery = 1 << 20
)

// budget counts the bytes that a query keeps.
type budget struct {
	limit  int64
	remedy string
	used   atomic.Int64

	shared   *Shared    // may be nil
	mu       sync.Mutex // guards the changes of reserved
	reserved atomic.Int64
}

// MemoryError means that a query has reached its limit.
type MemoryError struct{ text string }

func (e *MemoryError) Error() string { return e.text }

// take adds bytes, which can be negative. what names the operator that keeps them.
func (b *budget) take(bytes int, what string) error {
	if bytes == 0 {
		return nil
	}
	if b.used.Add(int64(bytes)); bytes < 0 {
		b.giveSpare()
		return nil
	}
	return b.check(what)
}

// resize takes the difference between what an operator keeps now and what it has counted so far.
func (b *budget) resize(counted *int, bytes int, what string) error {
	grown := bytes - *counted
	*counted = bytes
	return b.take(grown, what)
}

// available is like left, but also minds what other queries use.
func (b *budget) available() int64 {
	if b.shared == nil {
		return b.left()
	}
	return min(b.left(), max(b.shared.largeLimit()-b.shared.Used()+b.shared.keptBytes.Load(), smallQuery))
}

func (b *budget) left() int64 { return b.limit - b.used.Load() }

func (b *budget) check(what string) error {
	if b.left() < 0 {
		return b.exceeded(what)
	} else if b.shared == nil || b.used.Load() <= b.reserved.Load() {
		return nil
	}
	return b.reserve(what)
}

// reserve takes what the query uses from the shared memory.
func (b *budget) reserve(what string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	wanted, limit := b.used.Load()+reserveStep, b.shared.Limit()
	more := max(wanted-b.reserved.Load(), 0)
	if wanted > smallQuery {
		limit = b.shared.largeLimit()
	}
	if err := b.shared.takeWithin(limit, more, what); err != nil {
		return err
	}
	b.reserved.Add(more)
	return nil
}

// giveSpare gives back the shared memory that the query no longer uses.
func (b *budget) giveSpare() {
	if b.shared == nil || b.reserved.Load()-b.used.Load() <= smallQuery {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	spare := max(b.reserved.Load()-max(b.used.Load(), 0)-reserveStep, 0)
	b.reserved.Add(-spare)
	b.shared.Give(spare)
}

// release gives back all shared memory. No worker may use the budget any more.
func (b *budget) release() {
	if b.shared != nil {
		b.shared.Give(b.reserved.Swap(0))
	}
}

// takeBuffers counts the responses that some workers will hold while they read some offsets. The query's own limit leaves them out.
func (b *budget) takeBuffers(workers int, offsets int64) (give func(), _ error) {
	const leastBytes, bytesPerOffset, bytesPerWorker = 64 << 10, 1 << 10, 2 << 20
	if b.shared == nil || workers == 0 {
		return func() {}, nil
	}
	bytes := min(leastBytes+offsets*bytesPerOffset, int64(workers)*bytesPerWorker)
	return func() { b.shared.Give(bytes) }, b.shared.Take(bytes, "reading a topic")
}

func (b *budget) exceeded(what string) error {
	limit := bytesize.Format(b.limit)
	if b.limit%(1<<20) == 0 { // as it was probably written
		limit = fmt.Sprintf("%d MiB", b.limit>>20)
	}
	return &MemoryError{fmt.Sprintf("%s needs more than the query's %s of memory; %s", what, limit, b.remedy)}
}
