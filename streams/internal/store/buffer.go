package store

import (
	"cmp"
	"math"

	"github.com/tidwall/btree"

	"github.com/gregorhq/gregor/streams/internal/layout"
)

// Buffer holds at most one record per key, ordered by time. A key keeps its position when its record is replaced.
type Buffer struct {
	places map[string]int64
	queue  bufferQueue
	bytes  int64
}

// bufferQueue is a B-tree of records.
type bufferQueue interface {
	Get(BufferedRecord) (BufferedRecord, bool)
	Set(BufferedRecord) (BufferedRecord, bool)
	Delete(BufferedRecord) (BufferedRecord, bool)
	Min() (BufferedRecord, bool)
	Len() int
}

// BufferedRecord is a record in a [Buffer].
type BufferedRecord struct {
	Time   int64 // determines the position in the buffer
	Key    string
	Record *layout.Buffered
}

// NewBuffer returns an empty buffer.
//
//go:noinline
func NewBuffer() *Buffer {
	return &Buffer{places: map[string]int64{}, queue: btree.NewBTreeG(func(a, b BufferedRecord) bool {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Key, b.Key)) < 0
	})}
}

// Get returns the buffer time and record for a key. The record is nil if the key is not buffered.
func (b *Buffer) Get(key []byte) (time int64, record *layout.Buffered) {
	time, ok := b.places[string(key)]
	if !ok {
		return 0, nil
	}
	w, _ := b.queue.Get(BufferedRecord{Time: time, Key: string(key)})
	return time, w.Record
}

// Put adds or replaces the record for a key. It sets record.Prior to the last value that downstream processors have
// received: the Prior of the replaced record, or record.Old if the buffer has no record for the key.
func (b *Buffer) Put(time int64, key []byte, record *layout.Buffered) {
	if place, old := b.Get(key); old != nil {
		time, record.Prior = place, old.Prior
		b.bytes -= old.Size(key)
	} else {
		record.Prior = record.Old
		b.places[string(key)] = time
	}
	b.bytes += record.Size(key)
	b.queue.Set(BufferedRecord{time, string(key), record})
}

// Restore applies a record from a changelog. If record is nil, it removes the key.
func (b *Buffer) Restore(time int64, key []byte, record *layout.Buffered) {
	b.Remove(key)
	if record == nil {
		return
	}
	b.places[string(key)] = time
	b.bytes += record.Size(key)
	b.queue.Set(BufferedRecord{time, string(key), record})
}

// First returns the record with the earliest time.
func (b *Buffer) First() (BufferedRecord, bool) { return b.queue.Min() }

// FirstTime returns the time of the first record, or math.MaxInt64 if the buffer is empty.
func (b *Buffer) FirstTime() int64 {
	if w, ok := b.queue.Min(); ok {
		return w.Time
	}
	return math.MaxInt64
}

// Remove removes the record for a key.
func (b *Buffer) Remove(key []byte) {
	place, old := b.Get(key)
	if old == nil {
		return
	}
	b.bytes -= old.Size(key)
	delete(b.places, string(key))
	b.queue.Delete(BufferedRecord{Time: place, Key: string(key)})
}

// Len returns the number of records.
func (b *Buffer) Len() int { return b.queue.Len() }

// Bytes returns the total size of the records; see [layout.Buffered.Size].
func (b *Buffer) Bytes() int64 { return b.bytes }
