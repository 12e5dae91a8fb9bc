package scan

import (
	"fmt"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/bytesize"
)

// entrySize estimates what a map needs for an entry beside its key's bytes, with the room that it keeps for growing.
const entrySize = 96

// budget counts the bytes that a query keeps.
type budget struct {
	limit  int64
	remedy string
	used   atomic.Int64
}

// MemoryError means that a query has reached its limit.
type MemoryError struct{ text string }

func (e *MemoryError) Error() string { return e.text }

// take adds bytes, which can be negative. what names the operator that keeps them.
func (b *budget) take(bytes int, what string) error {
	if bytes == 0 || b.used.Add(int64(bytes)) <= b.limit || bytes < 0 {
		return nil
	}
	limit := bytesize.Format(b.limit)
	if b.limit%(1<<20) == 0 { // as it was probably written
		limit = fmt.Sprintf("%d MiB", b.limit>>20)
	}
	return &MemoryError{fmt.Sprintf("%s needs more than the query's %s of memory; %s", what, limit, b.remedy)}
}
