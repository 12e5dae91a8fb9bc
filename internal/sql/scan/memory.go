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
	return b.exceeded(what)
}

// resize takes the difference between what an operator keeps now and what it has counted so far.
func (b *budget) resize(counted *int, bytes int, what string) error {
	grown := bytes - *counted
	*counted = bytes
	return b.take(grown, what)
}

func (b *budget) left() int64 { return b.limit - b.used.Load() }

func (b *budget) check(what string) error {
	if b.left() < 0 {
		return b.exceeded(what)
	}
	return nil
}

func (b *budget) exceeded(what string) error {
	limit := bytesize.Format(b.limit)
	if b.limit%(1<<20) == 0 { // as it was probably written
		limit = fmt.Sprintf("%d MiB", b.limit>>20)
	}
	return &MemoryError{fmt.Sprintf("%s needs more than the query's %s of memory; %s", what, limit, b.remedy)}
}
