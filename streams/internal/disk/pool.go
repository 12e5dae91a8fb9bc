package disk

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	minMemTableBytes, maxMemTableBytes = 256 << 10, 64 << 20
	// minSharedMemTableBytes applies among several applications, which can have thousands of quiet databases.
	minSharedMemTableBytes = 32 << 10
	// maxSharedWriteBytes is the size up to which their write buffers grow with the pool. Larger ones would be no faster.
	maxSharedWriteBytes = 256 << 20
	minHoleBytes        = 16 << 10
)

// A pool divides memory among databases. One half is Pebble's block cache, from which Pebble also takes its memtables.
// The other half holds uncommitted rows, the rows of the last commit, and the batches that write them.
//
// Equal shares would give a busy task among many quiet ones tiny files, which compactions rewrite again and again. So the
// uncommitted rows have one limit for all databases, and a memtable follows its database's part of the recent writes.
type pool struct {
	most     int64 // the size of the block cache before Resize takes any of it
	isShared bool

	writeBytes atomic.Int64 // the size that the limits for writes follow
	open       atomic.Int64 // the number of databases
	users      atomic.Int64 // the budgets that have one
	dirty      atomic.Int64 // the uncommitted bytes of those that share their write buffer

	mu         sync.Mutex
	cache      *pebble.Cache // nil while no database is open
	cacheBytes int64
	unreserve  func()              // returns the cache to its full size
	recent     map[*database]int64 // the bytes that each has written; older ones count less
	allRecent  int64
}

func newPool(bytes int64) *pool {
	p := &pool{most: bytes / 2, cacheBytes: bytes / 2, recent: map[*database]int64{}}
	p.writeBytes.Store(bytes)
	return p
}

// Shared is the memory for the databases of several applications. Like an Opener, it hides Pebble's types.
type Shared interface {
	// Resize sets the size, up to the first one. It does not include the least that each open database needs.
	Resize(bytes int64)
	// NewOpener is for one application. With hold, that counts what else it keeps until its next commit.
	NewOpener(trouble *Trouble) (open Opener, hold func(bytes int64))
}

// NewShared returns a pool that takes memory only as its databases use it.
//
//go:noinline
func NewShared(bytes int64) Shared {
	p := newPool(bytes)
	p.most, p.isShared = 2*bytes, true // with room for the least memtables
	p.Resize(bytes)
	return p
}

// Resize implements Shared.
func (p *pool) Resize(bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	writes := min(bytes, maxSharedWriteBytes)
	p.writeBytes.Store(writes)
	p.cacheBytes = bytes - writes/2
	p.fitCache()
}

// NewOpener implements Shared.
func (p *pool) NewOpener(trouble *Trouble) (Opener, func(int64)) {
	b := &Budget{pool: p, trouble: trouble, fs: vfs.Default}
	return b.opener(), b.hold
}

// fitCache takes from the cache what the pool does not have now. The caller holds mu.
func (p *pool) fitCache() {
	if p.cache == nil || !p.isShared {
		return
	}
	if p.unreserve != nil {
		p.unreserve()
	}
	size := p.cacheBytes + p.open.Load()*minSharedMemTableBytes
	p.unreserve = p.cache.Reserve(int(max(p.most-size, 0)))
}

// memTableBytes gives memtables half of the cache. A database has two: one is written while the other is flushed.
func (p *pool) memTableBytes(share float64) int64 {
	least := int64(minMemTableBytes)
	if p.isShared {
		least = minSharedMemTableBytes
	}
	return min(max(int64(float64(p.writeBytes.Load()/8)*share), least), maxMemTableBytes)
}

// firstShare returns the share of one of some databases of an application, until its writes show it.
func (p *pool) firstShare(databases int) float64 {
	if p.isShared {
		return 0
	}
	return 1 / float64(max(databases, 1))
}

// maxDirtyBytes returns the size of all uncommitted rows at which a commit is due.
func (p *pool) maxDirtyBytes() int64 { return p.writeBytes.Load() / 8 }

// dirtyShare returns an equal part of that.
func (p *pool) dirtyShare() int { return int(p.maxDirtyBytes() / max(p.open.Load(), 1)) }

// holeShare returns the memory for the holes of one table. Only one with many deletions uses it.
func (p *pool) holeShare() int { return max(p.dirtyShare()/8, minHoleBytes) }

func (p *pool) noteWrite(d *database, bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recent[d] += bytes
	if p.allRecent += bytes; p.allRecent < p.writeBytes.Load() {
		return
	}
	p.allRecent = 0
	for other := range p.recent {
		p.recent[other] /= 2
		p.allRecent += p.recent[other]
	}
}

// shareOf returns a database's part of the recent writes, with those that the commit under way has yet to make.
func (p *pool) shareOf(d *database) float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return float64(p.recent[d]) / float64(max(p.allRecent+p.dirty.Load(), 1))
}

func (p *pool) join(b *Budget) *pebble.Cache {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b.databases++; b.databases == 1 {
		p.users.Add(1)
	}
	if p.open.Add(1) == 1 {
		p.cache = pebble.NewCache(p.most)
	}
	p.fitCache()
	return p.cache
}

func (p *pool) leave(d *database) {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := d.budget
	b.hold(-int64(d.counted))
	if b.databases--; b.databases == 0 {
		p.users.Add(-1)
	}
	p.allRecent -= p.recent[d]
	delete(p.recent, d)
	if p.open.Add(-1) == 0 {
		p.cache.Unref()
		p.cache, p.unreserve = nil, nil
	}
	p.fitCache()
}
