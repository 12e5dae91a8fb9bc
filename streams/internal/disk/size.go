package disk

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Pebble can estimate the size of a range of keys only in its files. So each table remembers how much it has written to the
// memtables, by the sequence numbers of the batches, and forgets that when a flush has passed those numbers.

// maxUnflushedWrites limits that memory. The oldest writes count as one, because the next flush takes them all.
const maxUnflushedWrites = 64

// unflushedWrite is a table's part of a batch.
type unflushedWrite struct {
	sequence uint64 // of the batch's first change
	bytes    int64
}

// noteFlush runs on a goroutine of Pebble.
func (d *database) noteFlush(flush pebble.FlushInfo) {
	if flush.Err != nil {
		return
	}
	for _, file := range flush.Output {
		d.firstUnflushed.Store(max(d.firstUnflushed.Load(), uint64(file.LargestSeqNum)+1))
	}
}

// noteApplied is called when a batch with some number of changes is in the database.
func (d *database) noteApplied(b *pebble.Batch, changes uint32) {
	sequence := max(uint64(b.SeqNum()), d.nextSequence) // a large batch has lost its number
	d.nextSequence = sequence + uint64(changes)
	for _, s := range d.tables {
		if s.batched == 0 {
			continue
		}
		s.forgetFlushed()
		if len(s.unflushed) == maxUnflushedWrites {
			s.unflushed[1].bytes += s.unflushed[0].bytes
			s.unflushed = slices.Delete(s.unflushed, 0, 1)
		}
		s.unflushed = append(s.unflushed, unflushedWrite{sequence, s.batched})
		s.batched = 0
	}
}

func (s *table) forgetFlushed() {
	first := s.disk.firstUnflushed.Load()
	s.unflushed = slices.DeleteFunc(s.unflushed, func(w unflushedWrite) bool { return w.sequence < first })
}

// StoreSize implements store.Database.
func (d *database) StoreSize(name string) int64 {
	return d.tables[name].size() + d.tables[name+timeIndexSuffix].size()
}

// size returns 0 for a nil table.
func (s *table) size() int64 {
	if s == nil || s.disk.db == nil {
		return 0
	}
	size := s.batched + s.dirty.Size()
	s.forgetFlushed()
	for _, w := range s.unflushed {
		size += w.bytes
	}
	inFiles, _ := s.disk.db.EstimateDiskUsage(s.prefix, append(slices.Clip(s.prefix), highKey...)) // a read will report a broken file
	return size + int64(inFiles)
}
