package disk

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// DefaultMemory is the default size of a Budget.
const DefaultMemory = 128 << 20

// A Budget is one application's use of a pool. When the pool's uncommitted rows exceed their limit, only the applications with more
// than an equal part have to act, because another one may be unable to commit for a long time.
type Budget struct {
	*pool
	held      atomic.Int64 // its part of pool.dirty
	databases int          // that are open; pool.mu guards it

	trouble *Trouble
	fs      vfs.FS
}

// NewBudget returns a budget with a pool of its own.
func NewBudget(bytes int64) *Budget {
	return &Budget{pool: newPool(bytes), trouble: new(Trouble), fs: vfs.Default}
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
	return b.opener()
}

func (b *Budget) opener() Opener {
	return func(dir string, n int) (store.Database, error) { return b.openDatabase(dir, n) }
}

// openForProcess serves the tasks that run outside an app.
var openForProcess = NewOpener(DefaultMemory, new(Trouble))

// hold adds to the bytes that only a commit frees.
func (b *Budget) hold(bytes int64) {
	b.held.Add(bytes)
	b.dirty.Add(bytes)
}

// exceeds reports whether the pool has more uncommitted bytes than a limit, and this budget more than its part of them.
func (b *Budget) exceeds(limit int64) bool {
	return b.dirty.Load() > limit && b.held.Load() > limit/max(b.users.Load(), 1)
}
