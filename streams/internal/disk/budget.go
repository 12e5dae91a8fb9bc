package disk

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// DefaultMemory is the default size of a Budget.
const DefaultMemory = 128 << 20

const minMemTableBytes, maxMemTableBytes = 256 << 10, 64 << 20

// A Budget divides memory among databases. One half is Pebble's block cache, from which Pebble also takes its memtables.
// The other half holds uncommitted rows, the rows of the last commit, and the batches that write them.
//
// Equal shares would give a busy task among many quiet ones tiny files, which compactions rewrite again and again. So the
// uncommitted rows have one limit for all databases, and a memtable follows its database's part of the recent writes.
type Budget struct {
	bytes int64
	open  atomic.Int64 // the number of databases
	dirty atomic.Int64 // the uncommitted bytes of those that share their write buffer

	trouble *Trouble
	fs      vfs.FS // nil for the operating system's

	mu        sync.Mutex
	cache     *pebble.Cache       // nil while no database is open
	recent    map[*database]int64 // the bytes that each has written; older ones count less
	allRecent int64
}

// NewBudget returns a budget of the given size.
func NewBudget(bytes int64) *Budget {
	return &Budget{bytes: bytes, recent: map[*database]int64{}, trouble: new(Trouble)}
}

// An Opener opens one of at most n databases that share a Budget.
// Unlike a Budget, it shows none of Pebble's generic types, which every application would compile again.
type Opener func(dir string, n int) (store.Database, error)

// NewOpener returns an opener with a budget of the given size. Its databases report to trouble.
//
//go:noinline
func NewOpener(bytes int64, trouble *Trouble) Opener {
	b := NewBudget(bytes)
	b.trouble = trouble
	return func(dir string, n int) (store.Database, error) { return b.openDatabase(dir, n) }
}

// openForProcess serves the tasks that run outside an app.
var openForProcess = NewOpener(DefaultMemory, new(Trouble))

// memTableBytes gives memtables half of the cache. A database has two: one is written while the other is flushed.
func (b *Budget) memTableBytes(share float64) int64 {
	return min(max(int64(float64(b.bytes/8)*share), minMemTableBytes), maxMemTableBytes)
}

// maxDirtyBytes returns the size of all uncommitted rows at which a commit is due.
func (b *Budget) maxDirtyBytes() int64 { return b.bytes / 8 }

// dirtyShare returns an equal part of that.
func (b *Budget) dirtyShare() int { return int(b.maxDirtyBytes() / max(b.open.Load(), 1)) }

// holeShare returns the memory for the holes of one table.
func (b *Budget) holeShare() int { return b.dirtyShare() / 8 }

func (b *Budget) noteWrite(d *database, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recent[d] += bytes
	if b.allRecent += bytes; b.allRecent < b.bytes {
		return
	}
	b.allRecent = 0
	for other := range b.recent {
		b.recent[other] /= 2
		b.allRecent += b.recent[other]
	}
}

// shareOf returns a database's part of the recent writes, with those that the commit under way has yet to make.
func (b *Budget) shareOf(d *database) float64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return float64(b.recent[d]) / float64(max(b.allRecent+b.dirty.Load(), 1))
}

func (b *Budget) join() *pebble.Cache {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open.Add(1) == 1 {
		b.cache = pebble.NewCache(b.bytes / 2)
	}
	return b.cache
}

func (b *Budget) leave(d *database) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dirty.Add(-int64(d.counted))
	b.allRecent -= b.recent[d]
	delete(b.recent, d)
	if b.open.Add(-1) == 0 {
		b.cache.Unref()
		b.cache = nil
	}
}
