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

// BatchAt reads the batch with an offset into a buffer, usually with one system call. It returns nil in all unusual cases,
// for which there is Read.
func (l *Log) BatchAt(offset int64, buffer *[]byte) record.Batch {
	segments := l.segments.Load()
	s := (*segments)[findSegment(*segments, offset)]
	if offset < max(s.base, l.logStart.Load()) || l.Offline() {
		return nil
	}
	file, err := s.acquire()
	if err != nil {
		return nil
	}
	defer file.Release()
	size, from := s.size.Load(), int64(0)
	x, err := s.loadIndex(file, size)
	if err != nil {
		return nil
	}
	i, to := x.lastMatch(func(e *indexEntry) bool { return s.base+int64(e.last) < offset }), size
	if i >= 0 {
		from = int64(x.at(i).position)
	}
	if i+1 < x.len() {
		to = min(to, int64(x.at(i+1).position)+512)
	}
	read := func(n int64) []byte {
		n = max(min(n, size-from), 0)
		*buffer = slices.Grow((*buffer)[:0], int(n))[:n]
		got, _ := file.ReadAt(*buffer, from)
		return (*buffer)[:got]
	}
	for data := []byte(nil); from < size; {
		if len(data) < record.HeaderSize {
			data = read(min(max(to-from, 512), 6<<10))
		}
		b := record.Batch(data)
		if len(b) < record.HeaderSize || !plausible(b) || b.BaseOffset() > offset {
			return nil
		}
		n := b.Size()
		if b.LastOffset() < offset {
			from, data = from+n, data[min(n, int64(len(data))):]
			continue
		}
		if n > int64(len(b)) {
			b = read(n)
		}
		if n > int64(len(b)) || b[:n].ComputeCRC() != b.CRC() || l.segments.Load() != segments {
			return nil
		}
		return b[:n]
	}
	return nil
}
