package storage

import (
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// This file has what the key index needs of a log.

// Place returns the log's directory.
func (l *Log) Place() (vfs.FS, string) { return l.dir.fs, l.path }

// CleanedTo returns the first offset that has not been compacted.
func (l *Log) CleanedTo() int64 { return l.cleanedTo.Load() }

// WouldWrite reports whether a client's batch is neither a duplicate nor out of order. The caller must hold the partition's
// mutex.
func (l *Log) WouldWrite(b record.Batch) bool {
	repeated, code := l.producers.check(b)
	return repeated == nil && code == kafka.None
}

// OpenTransaction returns where a producer's open transaction begins. The caller must hold the partition's mutex.
func (l *Log) OpenTransaction(producer int64) (first int64, open bool) {
	if s := l.producers.byID[producer]; s != nil {
		return s.txnFirstOffset, s.txnFirstOffset >= 0
	}
	return -1, false
}

// Undecided returns by producer where the transactions begin that have no marker below the high watermark. The caller must
// hold the partition's mutex.
func (l *Log) Undecided(watermark int64) map[int64]int64 {
	if l.unstable.Load() >= watermark {
		return nil
	}
	all := map[int64]int64{}
	for id, s := range l.producers.byID { // any order
		if s.txnFirstOffset >= 0 {
			all[id] = s.txnFirstOffset
		}
	}
	for _, e := range slices.Backward(l.producers.ended) {
		if e.marker >= watermark {
			all[e.producer] = e.first
		}
	}
	return all
}

// Compacting returns the offset up to which compaction may have been at work.
func (l *Log) Compacting() int64 { return l.rewrittenTo.Load() }

// RecordAt reads one record into a buffer, with one or two small reads. It fails in all unusual cases, for which there is Read.
func (l *Log) RecordAt(offset int64, place record.Place, buffer *[]byte) (r record.Record, ok bool) {
	segments := l.segments.Load()
	s := (*segments)[findSegment(*segments, offset)]
	if place == 0 || offset < max(s.base, l.logStart.Load()) || l.Offline() {
		return r, false
	}
	file, err := s.acquire()
	if err != nil {
		return r, false
	}
	defer file.Release()
	w := window{file, s.size.Load(), buffer}
	x, err := s.loadIndex(file, w.size)
	if err != nil {
		return r, false
	}
	at, data := w.findBatch(x, s.base, offset)
	if data == nil {
		return r, false
	}
	*buffer = append((*buffer)[:0], data[:record.HeaderSize]...)
	if position, length := place.Span(); position+length <= int64(len(data)) {
		data = data[position:]
	} else {
		data = w.read(at+position, length)
	}
	r, ok = place.Decode((*buffer)[:record.HeaderSize], data)
	return r, ok && r.Offset == offset && l.segments.Load() == segments
}

// window reads parts of a segment into a buffer, after some room for a header.
type window struct {
	file   vfs.File
	size   int64
	buffer *[]byte
}

func (w window) read(from, n int64) []byte {
	end := record.HeaderSize + int(max(min(n, w.size-from), 0))
	*w.buffer = slices.Grow(*w.buffer, max(end-len(*w.buffer), 0))[:end]
	got, _ := w.file.ReadAt((*w.buffer)[record.HeaderSize:], from)
	return (*w.buffer)[record.HeaderSize:][:got]
}

// findBatch returns the position of the batch with an offset, and at least its header, or nil.
func (w window) findBatch(x *index, base, offset int64) (from int64, data record.Batch) {
	const step = 6 << 10
	i, to := x.lastMatch(func(e *indexEntry) bool { return base+int64(e.last) < offset }), w.size
	if i >= 0 {
		from = int64(x.at(i).position)
	}
	if i+1 < x.len() {
		if to = int64(x.at(i + 1).position); to-from > step { // large batches have index entries of their own
			if data = w.read(to, record.HeaderSize); len(data) == record.HeaderSize && data.BaseOffset() <= offset {
				return to, data
			}
		}
	}
	for data = nil; from < w.size; from, data = from+data.Size(), data[min(data.Size(), int64(len(data))):] {
		if len(data) < record.HeaderSize {
			data = w.read(from, min(max(to-from, 0)+512, step))
		}
		if len(data) < record.HeaderSize || !plausible(data) {
			break
		} else if data.LastOffset() >= offset {
			return from, data
		}
	}
	return 0, nil
}
