package disk

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// DefaultMemory is the default size of a Budget.
const DefaultMemory = 128 << 20

const minMemTableBytes, maxMemTableBytes = 256 << 10, 64 << 20

// A Budget divides memory among databases. One half is Pebble's block cache, from which Pebble also takes its memtables.
// The other half holds uncommitted rows, the rows of the last commit, and the batches that write them.
type Budget struct {
	bytes int64
	open  atomic.Int64 // the number of databases

	mu    sync.Mutex
	cache *pebble.Cache // nil while no database is open
}

// NewBudget returns a budget of the given size.
func NewBudget(bytes int64) *Budget { return &Budget{bytes: bytes} }

// An Opener opens one of at most n databases that share a Budget. A memtable cannot shrink when more databases are opened.
// Unlike a Budget, it shows none of Pebble's generic types, which every application would compile again.
type Opener func(dir string, n int) (store.Database, error)

// NewOpener returns an opener with a budget of the given size.
//
//go:noinline
func NewOpener(bytes int64) Opener {
	b := NewBudget(bytes)
	return func(dir string, n int) (store.Database, error) { return b.openDatabase(dir, n) }
}

// openForProcess serves the tasks that run outside an app.
var openForProcess = NewOpener(DefaultMemory)

// memTableBytes gives memtables half of the cache. A database has two: one is written while the other is flushed.
func (b *Budget) memTableBytes(databases int) uint64 {
	share := b.bytes / 4 / int64(2*max(databases, 1))
	return uint64(min(max(share, minMemTableBytes), maxMemTableBytes))
}

// maxDirtyBytes returns the limit on the uncommitted rows of one database.
func (b *Budget) maxDirtyBytes() int { return int(b.bytes / 8 / max(b.open.Load(), 1)) }

func (b *Budget) join() *pebble.Cache {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open.Add(1) == 1 {
		b.cache = pebble.NewCache(b.bytes / 2)
	}
	return b.cache
}

func (b *Budget) leave() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open.Add(-1) == 0 {
		b.cache.Unref()
		b.cache = nil
	}
}
