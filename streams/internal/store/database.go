package store

import "errors"

// A Database keeps the stores of one task outside the process's memory. Package diskstore implements it.
//
// Changes are visible to reads immediately. A crash can lose changes, even if they were committed. The task then
// restores them from the changelog topics, which remain the source of truth. With a Database, a task usually does not
// have to read these topics from the beginning.
//
// If the database fails, its stores panic with an error. Package streams recovers from the panic and reports the error
// for the processor node, restore or query that used the store.
type Database interface {
	KeyValue(name string) KeyValue
	Versioned(name string, history int64, h *Horizon) Versioned
	// For the meaning of timeIndex, see NewWindow and NewSession.
	Window(name string, e Expiry, timeIndex bool) Window
	Session(name string, e Expiry, timeIndex bool) Session

	// Number returns a pointer to a number that Commit saves together with the rows of a store, such as the highest
	// timestamp that the store has seen. If the number does not exist yet, it starts at the given initial value.
	Number(store, name string, initial int64) *int64
	// SetFormat declares how the rows of a store are encoded. It returns ErrFormat if the existing rows have a
	// different encoding.
	SetFormat(store string, format int64) error

	// Offset returns the offset of the first changelog record that has not been applied to the rows. ok is false if the
	// whole changelog has to be read.
	Offset(changelog string) (offset int64, ok bool)
	// BeginRestore declares that all rows written until the next Commit come from changelogs. They are written in
	// batches instead of being collected in memory.
	BeginRestore() error
	// Commit writes all changes, together with the corresponding changelog offsets.
	Commit(offsets map[string]int64) error
	// Uncommitted reports whether the database on disk may contain changes that were made after the last Commit. The
	// database writes changes early if there are too many to keep in memory.
	Uncommitted() bool
	// ShareWriteBuffer lets the database use the memory for changes that the others of its instance leave unused. In return,
	// the caller commits them all as soon as WantsCommit returns true.
	ShareWriteBuffer()
	WantsCommit() bool

	// Size returns the number of bytes on disk.
	Size() int64
	// StoreSize returns about the bytes of an open store, on disk and on their way there.
	StoreSize(name string) int64
	// Close closes the database. Changes that were made after the last Commit can be lost.
	Close() error
}

// ErrFormat means that this version of the library cannot read the database, or that the rows of a store are not in the
// declared format; see [Database].SetFormat. The caller deletes the database and restores the rows from the changelogs.
var ErrFormat = errors.New("state directory has an unsupported format")
