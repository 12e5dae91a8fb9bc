package streams

import (
	"fmt"
	"io"
	"time"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// A StoreBackend keeps store data outside the process's memory. Package [github.com/gregorhq/gregor/streams/diskstore]
// provides a backend that keeps the data on disk. Other modules cannot implement this interface; to use a database of
// your own, see [KVStore.WithSupplier].
type StoreBackend interface {
	// OpenDatabase opens the database of one task in a directory, or in memory if dir is empty. Package streams calls
	// it.
	OpenDatabase(dir string) (store.Database, error)
}

// WithDefaultBackend sets the [StoreBackend] of all stores that do not set one themselves, including those that joins
// create (Java's dsl.store.suppliers.class). By default, stores are in memory. Stores that use [KVStore.WithLRU] and
// suppression buffers are always in memory. A global store is on disk only if it sets a backend itself.
func WithDefaultBackend(backend StoreBackend) BuilderOption {
	return func(b *Builder) { b.backend = backend }
}

// backendOf returns the backend of a store, or nil if the store is in memory.
func (n *storeNode) backendOf() StoreBackend {
	if n.global && !n.ownBackend {
		return nil
	}
	return n.backend
}

// databaseFor returns the task's database, or nil if the store is in memory. It opens the database when the first store
// needs it.
func (t *streamTask) databaseFor(n *storeNode) store.Database {
	backend := n.backendOf()
	if backend == nil || n.global && t.config.StateDir == "" {
		return nil
	}
	if t.db == nil {
		open := backend.OpenDatabase
		if t.config.openDatabase != nil {
			open = t.config.openDatabase
		}
		db, err := open(t.config.StateDir)
		must(err)
		t.db = db
	}
	return t.db
}

// The layouts of a store's rows in a database. The numbers are stored.
const keyValueRows, versionedRows, spanRows, indexedSpanRows = 1, 2, 3, 4

func spanLayout(timeIndex bool) int64 {
	if timeIndex {
		return indexedSpanRows
	}
	return spanRows
}

// requireLayout fails with [store.ErrFormat] if the store had another layout, for example before a deploy gave it a
// history. The app then restores the rows from the changelog, whose format is the same.
func requireLayout(db store.Database, n *storeNode, layout int64) {
	saved := db.Number(n.name, "layout", 0)
	if *saved != 0 && *saved != layout {
		must(fmt.Errorf("%w: store %s", store.ErrFormat, n.name))
	}
	*saved = layout
}

func (t *streamTask) openKeyValue(n *storeNode) store.KeyValue {
	if db := t.databaseFor(n); db != nil {
		requireLayout(db, n, keyValueRows)
		return db.KeyValue(n.name)
	}
	rows := store.NewKeyValue()
	t.noteInMemory(n, rows)
	return rows
}

// openSupplied opens a store that the application supplies.
func (t *streamTask) openSupplied(n *storeNode, open func(TaskID, string) (BytesStore, error)) store.KeyValue {
	rows, err := open(TaskID(t.id), n.name)
	must(err)
	if closer, ok := rows.(io.Closer); ok {
		t.closes = append(t.closes, closer.Close)
	}
	return rows
}

func (t *streamTask) openVersioned(n *storeNode, history int64) (rows store.Versioned) {
	horizon := t.horizonOf(n)
	if db := t.databaseFor(n); db != nil {
		requireLayout(db, n, versionedRows)
		rows = db.Versioned(n.name, history, horizon)
	} else {
		rows = store.NewVersioned(history, horizon)
		t.noteInMemory(n, rows)
	}
	t.setLifetime(n, rowLifetime{versions: rows})
	return rows
}

func (t *streamTask) openWindow(n *storeNode, e store.Expiry, timeIndex bool) (rows store.Window) {
	e.Horizon = t.horizonOf(n)
	if db := t.databaseFor(n); db != nil {
		requireLayout(db, n, spanLayout(timeIndex))
		rows = db.Window(n.name, e, timeIndex)
	} else {
		rows = store.NewWindow(e, timeIndex)
		t.noteInMemory(n, rows)
	}
	t.setLifetime(n, rowLifetime{expiry: e, oldest: rows.Oldest, parseKey: windowStartOf})
	return rows
}

func (t *streamTask) openSession(n *storeNode, e store.Expiry, timeIndex bool) (rows store.Session) {
	e.Horizon = t.horizonOf(n)
	if db := t.databaseFor(n); db != nil {
		requireLayout(db, n, spanLayout(timeIndex))
		rows = db.Session(n.name, e, timeIndex)
	} else {
		rows = store.NewSession(e, timeIndex)
		t.noteInMemory(n, rows)
	}
	t.setLifetime(n, rowLifetime{expiry: e, oldest: rows.Oldest, parseKey: sessionEndOf})
	return rows
}

// formatOf returns the format of a store's rows. If the task's database has rows in a different format, it fails with
// [store.ErrFormat], and the app restores all rows from the changelogs.
func (t *streamTask) formatOf(n *storeNode, headers bool) rowFormat {
	if db := t.databaseFor(n); db != nil {
		format := int64(0)
		if headers {
			format = 1
		}
		must(db.SetFormat(n.name, format))
	}
	return rowFormat{headers}
}

// numberOf returns a pointer to a number that a store keeps with its rows, such as the highest timestamp that the store
// has seen.
func (t *streamTask) numberOf(n *storeNode, name string, initial int64) *int64 {
	if db := t.databaseFor(n); db != nil {
		return db.Number(n.name, name, initial)
	}
	return &initial
}

// Save commits the task's database, if it has one. offsets maps each changelog topic to the offset after the last
// record that the rows reflect. An app calls Save after it has restored the stores, and each time it commits the task's
// input offsets.
func (t *streamTask) Save(offsets map[string]int64) (err error) {
	defer t.recoverError(&err)
	if t.db == nil {
		return nil
	}
	if age := t.now - *t.savedAt(); age < 0 || age >= savedAtPrecision.Milliseconds() {
		*t.savedAt() = t.now
	}
	return t.db.Commit(offsets)
}

// savedAtPrecision spares a task without changes all but a few writes.
const savedAtPrecision = 10 * time.Minute

// savedAt returns a pointer to the wall clock time of the last Save, which the task's database keeps with the rows.
func (t *streamTask) savedAt() *int64 { return t.db.Number("", "savedAt", 0) }

// savedOffset returns the offset from which a changelog has to be restored. ok is false if it has to be read from the
// beginning.
func (t *streamTask) savedOffset(changelog string) (offset int64, ok bool) {
	if t.db == nil || !t.inDatabase[changelog] {
		return 0, false
	}
	return t.db.Offset(changelog)
}

// beginRestore declares that all rows written until the next Save come from changelogs.
func (t *streamTask) beginRestore() error {
	if t.db == nil {
		return nil
	}
	return t.db.BeginRestore()
}

// usesStateDir reports whether any store keeps its rows in the state directory.
func (t *Topology) usesStateDir() bool {
	for _, s := range t.stores {
		if s.backendOf() != nil && !s.global {
			return true
		}
	}
	return false
}
