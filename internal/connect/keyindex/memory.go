package keyindex

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// memTableBytes is small, because each index has its own.
	memTableBytes = 64 << 10
	// databaseBytes is what an open database takes besides its memtables.
	databaseBytes = 300 << 10
)

// Memory is what the indexes of a process share. Half of it is a cache, which shrinks by what each open index needs for itself.
// The rest is left for compactions.
type Memory struct {
	limit  int64
	onDisk atomic.Int64 // the size of all open indexes

	mu    sync.Mutex
	users int
	cache *pebble.Cache
}

// NewMemory returns memory with a limit in bytes. It takes none while no index is open.
func NewMemory(limit int64) *Memory { return &Memory{limit: limit} }

func (m *Memory) join() *pebble.Cache {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.users++; m.users == 1 {
		m.cache = pebble.NewCache(m.limit / 2)
	}
	return m.cache
}

func (m *Memory) leave() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.users--; m.users == 0 {
		m.cache.Unref()
		m.cache = nil
	}
}
