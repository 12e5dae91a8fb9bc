package connector

import (
	"errors"
	"sync"
	"unsafe"

	"github.com/gregorhq/gregor/internal/sql/value"
)

var errTableTooLarge = errors.New("the table does not fit into the memory for caches")

// cachedRows has all rows of a lookup's table, as its store has them. One goroutine at a time may change them, while any may read them.
type cachedRows struct {
	limit  int64
	memory func(bytes int64) bool // see engine.takeForCache
	bytes  int64

	mu    sync.RWMutex
	byKey map[string]cachedRow // nil once they are dropped
	added int64                // the number of the newest row
}

type cachedRow struct {
	row    row
	number int64 // it stays the same until the key is deleted
	bytes  int64
}

func newCachedRows(limit int64, memory func(bytes int64) bool) *cachedRows {
	return &cachedRows{limit: limit, memory: memory, byKey: map[string]cachedRow{}}
}

// get returns a key's row with its number. Without a row, the number is below that of any row that the key gets later. Callers must
// not change the row. isCached is false once the rows are dropped.
func (c *cachedRows) get(key []byte) (found row, number int64, isCached bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if entry, hasRow := c.byKey[string(key)]; hasRow {
		return entry.row, entry.number, true
	}
	return nil, c.added, c.byKey != nil
}

func (c *cachedRows) newest() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.added
}

// set applies a record of the changelog.
func (c *cachedRows) set(key, encoded []byte) (err error) {
	const entryBytes = 128 // in a map that is half full
	old, hasOld := c.byKey[string(key)]
	next := cachedRow{number: old.number}
	if encoded != nil {
		if next.row, err = decodeRow(encoded); err != nil {
			return err
		}
		next.bytes = int64(entryBytes + len(key) + len(encoded) + cap(next.row)*int(unsafe.Sizeof(value.Value{})))
	}
	if err := c.grow(next.bytes - old.bytes); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if encoded == nil {
		delete(c.byKey, string(key))
		return nil
	}
	if !hasOld {
		c.added++
		next.number = c.added
	}
	c.byKey[string(key)] = next
	return nil
}

// grow counts a change of the rows' size.
func (c *cachedRows) grow(bytes int64) error {
	if c.bytes+bytes > c.limit || !c.memory(bytes) {
		return errTableTooLarge
	}
	c.bytes += bytes
	return nil
}

func (c *cachedRows) drop() {
	c.memory(-c.bytes)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byKey, c.bytes = nil, 0
}

// takeForCache counts the memory of a cached table, and reports whether there is room. A negative amount always counts. The caches of all
// queries share an eighth of the memory, as far as no query has reserved it.
func (e *engine) takeForCache(bytes int64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	room := min(int64(e.memory)/8, e.memory.Reservable()-e.reserved)
	if bytes >= 0 && e.cached+bytes > room {
		return false
	}
	e.cached += bytes
	e.fitStores()
	return true
}
