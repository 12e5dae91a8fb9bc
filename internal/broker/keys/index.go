// Package keys indexes a partition's records by key, and reads the conditions of appends. See DESIGN.md.
package keys

import (
	"errors"
	"path"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Entry says that a key has a record at an offset.
type Entry struct {
	Key   kafka.KeyHash
	value uint64 // the offset, and then the flags
	Place record.Place
}

const (
	tombstone = 1 << iota
	transactional
	flagBits = iota
)

// Offset returns the record's offset.
func (e Entry) Offset() int64 { return int64(e.value >> flagBits) }

// Tombstone reports whether the record has no value.
func (e Entry) Tombstone() bool { return e.value&tombstone != 0 }

// Transactional reports whether the record belongs to a transaction.
func (e Entry) Transactional() bool { return e.value&transactional != 0 }

// EntryOf returns the entry of a record that has a key.
func EntryOf(topic kafka.TopicID, b record.Batch, r record.Record, place record.Place) Entry {
	e := Entry{kafka.HashKey(topic, r.Key), uint64(r.Offset) << flagBits, place}
	if r.Value == nil {
		e.value |= tombstone
	}
	if b.Transactional() {
		e.value |= transactional
	}
	return e
}

// Misplaced is the key of an additional entry, which marks a batch with a record that belongs to another partition. So the
// mark survives a restart, and goes when the batch is truncated or trimmed.
var Misplaced kafka.KeyHash = [...]byte{15: 1}

// MisplacedAt returns that entry for a batch's last record.
func MisplacedAt(offset int64) Entry { return Entry{Key: Misplaced, value: uint64(offset) << flagBits} }

// EntryBytes estimates the memory of an entry in a table.
const EntryBytes = 128

// ErrBehind means that the index does not cover the offsets in question yet.
var ErrBehind = errors.New("the key index is catching up")

// Index is the index of one log. It is safe for concurrent use.
type Index struct {
	Log    *storage.Log
	memory *atomic.Int64 // of all tables

	lastHole, lastLoss atomic.Pointer[Hint] // see Holes

	mu      sync.Mutex
	state   State
	files   []*file // replaced, never modified
	filed   int64   // where the table begins
	table   []row   // by offset
	newest  map[kafka.KeyHash]int32
	closed  bool
	frozen  bool // see Freeze
	wasRead bool
	visited int // counts the rows that lookups have looked at
}

// State is the range of offsets that an index covers.
type State struct {
	First, Next int64
	cuts        int // counts the times that entries were dropped
}

// Open returns an index with the files that fit a log, and removes the others.
func Open(log *storage.Log, memory *atomic.Int64) *Index {
	x := &Index{Log: log, memory: memory, newest: map[kafka.KeyHash]int32{}}
	fs, dir := log.Place()
	names, _ := fs.List(dir) // without them, the index is built again
	for _, name := range slices.Backward(names) {
		f, ok := parseName(name)
		switch {
		case !ok:
		case f.to > log.End() || f.to > log.LogStart() && log.EpochAt(f.to-1) != f.epoch, len(x.files) > 0 && f.from == x.files[0].from:
			x.remove(f)
		default:
			for len(x.files) > 0 && x.files[0].from != f.to {
				x.remove(x.files[0])
				x.files = x.files[1:]
			}
			x.files = slices.Insert(x.files, 0, f)
			x.filed = x.files[len(x.files)-1].to
			x.state = State{First: f.from, Next: x.filed}
		}
	}
	return x
}

// RemoveFiles removes the index files of a log that has no open index.
func RemoveFiles(log *storage.Log) error {
	fs, dir := log.Place()
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if _, ok := parseName(name); !ok {
			continue
		}
		if err := fs.Remove(path.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func (x *Index) remove(files ...*file) {
	fs, dir := x.Log.Place()
	for _, f := range files {
		f.close()
		_ = fs.Remove(path.Join(dir, f.name())) // Open tries again
	}
}

// Close frees the index's memory.
func (x *Index) Close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, f := range x.files {
		f.close()
	}
	x.setTable(nil)
	x.files, x.closed, x.state = nil, true, State{-1, -1, x.state.cuts + 1}
}

// State returns the offsets that the index covers.
func (x *Index) State() State {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.state
}

// Add adds the entries up to an offset, unless the index has changed since the caller saw it. Their offsets count from base.
func (x *Index) Add(seen State, base int64, entries []Entry, next int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed || x.frozen || x.state.Next != seen.Next || x.state.cuts != seen.cuts {
		return
	}
	for _, e := range entries {
		e.value += uint64(base) << flagBits
		x.addRow(e)
	}
	x.memory.Add(int64(len(entries)) * EntryBytes)
	x.state.Next = next
}

func (x *Index) setTable(rows []row) {
	x.memory.Add(int64(len(rows)-len(x.table)) * EntryBytes)
	x.table, x.newest = nil, map[kafka.KeyHash]int32{}
	for _, r := range rows {
		x.addRow(r.Entry)
	}
}

func (x *Index) rowsBefore(offset int64) int {
	return sort.Search(len(x.table), func(i int) bool { return x.table[i].Offset() >= offset })
}

// Truncate drops the entries from an offset on, and the rest of a file that has some of them.
func (x *Index) Truncate(to int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.truncate(to)
}

func (x *Index) truncate(to int64) {
	if x.state.cuts++; to >= x.state.Next {
		return
	}
	for n := len(x.files); n > 0 && x.files[n-1].to > to; n-- {
		x.remove(x.files[n-1])
		to, x.files = min(to, x.files[n-1].from), slices.Clip(x.files[:n-1])
	}
	x.setTable(x.table[:x.rowsBefore(to)])
	x.state.First, x.state.Next, x.filed = min(x.state.First, to), to, min(x.filed, to)
}

// Freeze makes Add fail while the log is truncated, because a reader may then miss even the records that stay. The result ends
// that, and truncates the index. x may be nil.
func (x *Index) Freeze() (thaw func(to int64)) {
	if x == nil {
		return func(int64) {}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.frozen = true
	return func(to int64) {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.frozen = false
		x.truncate(to)
	}
}

// StartAt empties the index, and lets it begin at an offset.
func (x *Index) StartAt(offset int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.truncate(0); !x.closed {
		x.state.First, x.state.Next, x.filed = offset, offset, offset
	}
}

// Sizes returns the bytes in memory and on disk.
func (x *Index) Sizes() (memory, disk int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, f := range x.files {
		disk += int64(f.slots*slotSize + (f.count+pageEntries-1)/pageEntries*pageSize)
	}
	return int64(len(x.table)) * EntryBytes, disk
}

// Rest closes the files, unless they were read since the last call.
func (x *Index) Rest() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := 0; i < len(x.files) && !x.wasRead; i++ {
		x.files[i].close()
	}
	x.wasRead = false
}
