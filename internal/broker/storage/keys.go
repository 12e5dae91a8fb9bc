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

// WouldWrite reports whether a client's batch is neither a duplicate nor out of order.
func (p *ProducerTable) WouldWrite(b record.Batch) bool {
	repeated, code := p.check(b)
	return repeated == nil && code == kafka.None
}

// OpenTransaction returns where a producer's open transaction begins.
func (p *ProducerTable) OpenTransaction(producer int64) (first int64, open bool) {
	if s := p.byID[producer]; s != nil {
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

// RecordAt reads one record into a buffer, with one or two small reads. It fails in all unusual cases, for which there is Read.
func (l *Log) RecordAt(offset int64, place record.Place, buffer *[]byte) (r record.Record, ok bool) {
	segments := l.segments.Load()
	s := (*segments)[findSegment(*segments, offset)]
	if place.Bits == 0 || offset < max(s.base, l.logStart.Load()) || l.Offline() {
		return r, false
	}
	file, err := s.acquire()
	if err != nil {
		return r, false
	}
	defer file.Release()
	w := window{file, s.size.Load(), buffer}
	x, err := s.loadIndex(file, w.size)
	if err != nil || x.omitted > 0 {
		return r, false
	}
	r, ok = w.find(x, s.base, offset, place)
	return r, ok && l.segments.Load() == segments
}

// window reads parts of a segment into a buffer.
type window struct {
	file   vfs.File
	size   int64
	buffer *[]byte
}

func (w window) read(from, n int64) []byte {
	n = max(min(n, w.size-from), 0)
	*w.buffer = slices.Grow((*w.buffer)[:0], int(n))[:n]
	got, _ := w.file.ReadAt(*w.buffer, from)
	return (*w.buffer)[:got]
}

func (w window) find(x *index, base, offset int64, place record.Place) (record.Record, bool) {
	const step = 6 << 10
	start := func(i int64) int64 {
		if i >= x.len() {
			return w.size
		} else if i < 0 {
			return 0
		}
		return int64(x.at(i).position)
	}
	i := x.lastMatch(func(e *indexEntry) bool { return base+int64(e.last) < offset })
	from, to := start(i), start(i+1)
	position, length := place.Span()
	if size := start(i+2) - to; size > step { // for a large batch, the index usually tells all that its header would
		if r, ok := place.Decode(w.read(to+position, length), offset, base+int64(x.at(i+1).last), size); ok {
			return r, true
		}
	}
	for b := record.Batch(nil); from < w.size; from, b = from+b.Size(), b[min(b.Size(), int64(len(b))):] {
		if len(b) < record.HeaderSize {
			b = w.read(from, min(max(to-from, 0)+512, step))
		}
		if len(b) < record.HeaderSize || !plausible(b) {
			break
		}
		if last, size := b.LastOffset(), b.Size(); last >= offset && position+length <= int64(len(b)) {
			return place.Decode(b[position:], offset, last, size)
		} else if last >= offset {
			return place.Decode(w.read(from+position, length), offset, last, size)
		}
	}
	return record.Record{}, false
}
