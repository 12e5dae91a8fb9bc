package storage

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Range is a sequence of whole batches in a file. If File is nil, the range is empty. Otherwise the holder must call
// Release once.
type Range struct {
	File        vfs.File
	Position    int64
	Size        int
	FirstOffset int64 // base offset of the first batch; in an empty range, the requested offset
	NextOffset  int64 // the offset after the last batch, where the next read starts
}

// Release drops the reference to the file.
func (r Range) Release() {
	if r.File != nil {
		r.File.Release() // the file was only read, so closing it cannot lose data
	}
}

// Lend prepares the range for a response, which may keep it for any time. If responses already keep too many files
// open, Lend reads the range into memory instead, and reports that it has. After an error, the range is empty.
func (r *Range) Lend() (copied bool, err error) {
	if r.File == nil {
		return false, nil
	}
	var ok bool
	if r.File, ok = vfs.Lend(r.File); ok {
		return false, nil
	}
	defer r.Release()
	data := make([]byte, r.Size)
	if n, _ := r.ReadAt(data, 0); n < len(data) {
		*r = Range{FirstOffset: r.FirstOffset, NextOffset: r.FirstOffset}
		return false, kafka.KafkaStorageError
	}
	r.File, r.Position = vfs.NewBuffer(data), 0
	return true, nil
}

// CanLend reports whether Range.Lend would probably not copy. If it would, the caller should read less.
func (l *Log) CanLend() bool { return vfs.CanLend(l.dir.fs) }

// ReadAt fills p with the range's bytes, starting at the given position within the range.
func (r Range) ReadAt(p []byte, at int64) (int, error) { return r.File.ReadAt(p, r.Position+at) }

// Headers calls visit with the header of each batch in the range, and with the batch's position in the file, until
// visit returns false. Control batches are passed in full. The bytes are valid only during the call.
func (r Range) Headers(visit func(position int64, header record.Batch) bool) error {
	w := newWalker(r.File, r.Position, r.Position+int64(r.Size))
	defer w.close()
	for {
		b, err := w.peek()
		if err == io.EOF {
			return nil
		}
		if err != nil || !visit(w.position, b) {
			return err
		}
		w.skip(b)
	}
}

// Read returns whole batches from a single segment, starting with the batch that contains the requested offset. It
// returns at most maxBytes bytes, except that if atLeastOne is set, it returns the first batch even if that is larger.
// All returned records have offsets below limit. Read returns OffsetOutOfRange if the requested offset is below the log
// start offset or above the log end offset. If from >= limit, the range is empty.
func (l *Log) Read(from int64, maxBytes int, limit int64, atLeastOne bool) (Range, error) {
	if err := l.usable(); err != nil {
		return Range{}, err
	}
	for {
		segments := l.segments.Load()
		end := l.end.Load()
		if from < l.logStart.Load() || from > end {
			return Range{}, kafka.OffsetOutOfRange
		}
		limit := min(limit, end)
		empty := Range{FirstOffset: from, NextOffset: from}
		if from >= limit {
			return empty, nil
		}
		list := *segments
		i := findSegment(list, from)
		s := list[i]
		// next is the offset after the last batch in the first size bytes of the segment. It is exact if the segment is
		// sealed, or if no append happened while the size was being loaded (see publish). Otherwise, segment.read has
		// to search the segment for the batch at which to stop, as it does when limit lies inside the segment.
		size := s.size.Load()
		next, exact := end, l.nextEnd.Load() == end
		if i < len(list)-1 {
			next, exact = list[i+1].base, true
		}
		if l.segments.Load() != segments {
			continue
		}
		if f := s.flaw.Load(); f != nil && from < f.To {
			if from >= f.From {
				return Range{}, kafka.KafkaStorageError
			}
			size, next, exact = min(size, f.position), f.From, true
		}
		r, found, err := s.read(from, maxBytes, limit, atLeastOne, size, next, exact)
		if err != nil && l.segments.Load() != segments {
			continue // the segment was truncated, compacted or deleted during the read
		}
		if err != nil {
			return Range{}, l.unreadable(s, err)
		}
		if found {
			return r, nil
		}
		if i < len(list)-1 && l.rewriter.neverCompacted(s.base) && l.segments.Load() == segments {
			if s.flaw.Load() == nil {
				l.flaws.set(s, flawFrom(from, next, size, gapReason(s, from, next)))
			}
			return Range{}, kafka.KafkaStorageError
		}
		// Compaction may have removed the last batches of a segment. The read then continues in the next segment.
		if i == len(list)-1 || list[i+1].base >= limit {
			return empty, nil
		}
		from = list[i+1].base
	}
}

// read is Log.Read for one segment. Only the first size bytes are visible to the reader. If exact is true, next is the
// offset that follows those bytes. found is false if the segment has no batch at or after the requested offset.
func (s *segment) read(from int64, maxBytes int, limit int64, atLeastOne bool, size, next int64, exact bool) (r Range, found bool, err error) {
	file, err := s.acquire()
	if err != nil {
		return Range{}, false, err
	}
	defer func() {
		if r.File == nil {
			file.Release()
		}
	}()
	start, err := s.findBatch(file, from, size)
	if err != nil {
		return Range{}, false, err
	}
	if start.position >= size {
		return Range{}, false, nil
	}
	stop := batchStart{size, next}
	if !exact || limit < next {
		if stop, err = s.findBatch(file, limit, size); err != nil {
			return Range{}, false, err
		}
		if stop.position == size && !exact {
			stop.base = min(stop.base, limit)
		}
	}
	empty := Range{FirstOffset: from, NextOffset: from}
	if stop.position <= start.position {
		return empty, true, nil
	}
	if stop.position-start.position > int64(maxBytes) {
		if stop, err = s.findCut(file, start, start.position+int64(max(maxBytes, 0)), size, stop, atLeastOne); err != nil {
			return Range{}, false, err
		}
		if stop.position <= start.position {
			return empty, true, nil
		}
	}
	return Range{
		File: file, Position: start.position, Size: int(stop.position - start.position),
		FirstOffset: start.base, NextOffset: stop.base,
	}, true, nil
}

// nextBatch returns the walker's next batch, or an error if the batch's offsets cannot belong to the segment. This
// check is needed because the CRC does not cover the base offset.
func (s *segment) nextBatch(w *walker) (record.Batch, error) {
	b, err := w.peek()
	if err == nil && (b.BaseOffset() < s.base || b.BaseOffset()-s.base > math.MaxInt32 || b.LastOffset()-s.base > math.MaxInt32) {
		return nil, fmt.Errorf("%s at %d: offset %d is outside the segment that starts at %d: %w", w.file.Name(), w.position, b.BaseOffset(), s.base, errCorruptLog)
	}
	return b, err
}

// findBatch returns the first batch whose last offset is at or above offset, or the end of the segment.
func (s *segment) findBatch(file vfs.File, offset, size int64) (batchStart, error) {
	if offset <= s.base && size > 0 {
		w := newWalker(file, 0, size)
		defer w.close()
		if tail := s.tail.Load(); tail != nil {
			if found, ok := tail.findBatch(offset); ok && found.position == 0 {
				return found, nil
			}
		}
		b, err := s.nextBatch(&w)
		if err != nil {
			return batchStart{}, err
		}
		return batchStart{0, b.BaseOffset()}, nil
	}
	if tail := s.tail.Load(); tail != nil {
		if found, ok := tail.findBatch(offset); ok {
			if found.position >= size {
				return batchStart{size, offset}, nil
			}
			return found, nil
		}
	}
	from, err := s.startFromIndex(file, size, func(e *indexEntry) bool { return s.base+int64(e.last) <= offset })
	if err != nil {
		return batchStart{}, err
	}
	w := newWalker(file, from, size)
	defer w.close()
	for {
		b, err := s.nextBatch(&w)
		if err == io.EOF {
			return batchStart{size, offset}, nil
		}
		if err != nil {
			return batchStart{}, err
		}
		if b.LastOffset() >= offset {
			return batchStart{w.position, b.BaseOffset()}, nil
		}
		w.skip(b)
	}
}

// findCut returns where a read of limited size must end: before the batch that contains position, which lies between
// start and stop. If that batch is the first one of the read and atLeastOne is set, the read ends after it instead.
func (s *segment) findCut(file vfs.File, start batchStart, position, size int64, stop batchStart, atLeastOne bool) (batchStart, error) {
	if tail := s.tail.Load(); tail != nil {
		if found, ok := tail.lastBatchAt(position); ok && found.position > start.position {
			return found, nil
		}
	}
	from, err := s.startFromIndex(file, size, func(e *indexEntry) bool { return int64(e.position) <= position })
	if err != nil {
		return batchStart{}, err
	}
	w := newWalker(file, max(from, start.position), stop.position)
	defer w.close()
	for {
		b, err := s.nextBatch(&w)
		if err == io.EOF {
			return stop, nil // no batch contains the position
		}
		if err != nil {
			return batchStart{}, err
		}
		at := batchStart{w.position, b.BaseOffset()}
		if w.position+b.Size() > position {
			if at.position > start.position || !atLeastOne {
				return at, nil
			}
			w.skip(b)
			if b, err := s.nextBatch(&w); err == nil {
				return batchStart{w.position, b.BaseOffset()}, nil
			} else if err != io.EOF {
				return batchStart{}, err
			}
			return stop, nil
		}
		w.skip(b)
	}
}

// startFromIndex returns the position of the last indexed batch whose entry satisfies the predicate, or 0. The
// predicate must be true for a prefix of the entries and false for the rest. The entry is verified against the log; if
// it does not match, the index is stale and is rebuilt.
func (s *segment) startFromIndex(file vfs.File, size int64, holds func(*indexEntry) bool) (int64, error) {
	x, err := s.loadIndex(file, size)
	if err != nil {
		return 0, err
	}
	for range 2 {
		i := x.lastMatch(holds)
		if i < 0 {
			return 0, nil
		}
		e := x.at(i)
		if int64(e.position) >= size {
			return 0, nil // the indexed batch was appended after the caller loaded size
		}
		if position, ok := s.startFromOmitted(x, i, file, size, holds); ok {
			return position, nil
		}
		last, err := lastOffsetAt(file, int64(e.position), size)
		if err == nil && last == s.base+int64(e.last) {
			return int64(e.position), nil
		}
		if err != nil && !errors.Is(err, errCorruptLog) {
			return 0, err
		}
		if x, err = s.rebuildIndex(file, size); err != nil {
			return 0, err
		}
	}
	return 0, nil
}

// lastOffsetAt returns the last offset of the batch at the given position. It does not return the batch, because the
// walker's buffer is reused as soon as the walker is closed.
func lastOffsetAt(file vfs.File, position, size int64) (int64, error) {
	w := newWalker(file, position, size)
	defer w.close()
	b, err := w.peek()
	if err != nil {
		return 0, err
	}
	return b.LastOffset(), nil
}

// loadIndex returns the segment's index, reading it from disk if it is not in memory.
func (s *segment) loadIndex(file vfs.File, size int64) (*index, error) {
	if !s.indexUsed.Load() {
		s.indexUsed.Store(true)
	}
	if x := s.index.Load(); x != nil {
		return x, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := s.index.Load(); x != nil {
		return x, nil
	}
	x, err := readIndexFiles(s.fs, s.path, size)
	if err != nil {
		return nil, err
	}
	// If the index ends long before the log does, the index file was not completely written.
	if reach := size - lastIndexedPosition(x); reach > indexFlushBytes || x.lacksTimes(file, size) {
		if x, err = scanIndex(file, s.base, size); err != nil {
			return nil, err
		}
	}
	s.index.Store(x)
	s.cache.add(s, x)
	return x, nil
}

func lastIndexedPosition(x *index) int64 {
	if x.len() == 0 {
		return 0
	}
	return int64(x.at(x.len() - 1).position)
}

// rebuildIndex builds and returns a new index, which replaces the segment's stale one. For the active segment, it only
// returns the new index, because the writer maintains that segment's index in memory.
func (s *segment) rebuildIndex(file vfs.File, size int64) (*index, error) {
	x, err := scanIndex(file, s.base, size)
	if err != nil {
		return nil, err
	}
	if s.tail.Load() == nil {
		s.index.Store(x)
		s.cache.add(s, x)
	}
	return x, nil
}

// scanIndex builds an index from a segment's log.
func scanIndex(file vfs.File, base, size int64) (*index, error) {
	scratch := &segment{base: base}
	scratch.index.Store(&index{})
	scratch.maxTime.Store(-1)
	w := newWalker(file, 0, size)
	defer w.close()
	for {
		b, err := w.peek()
		if err == io.EOF {
			return scratch.index.Load(), nil
		}
		if err != nil {
			return nil, err
		}
		scratch.indexBatch(b, w.position, b.Size(), 4096)
		w.skip(b)
	}
}

// VerifyBatch checks the CRC of the batch that contains offset, and takes the log offline on a mismatch. Callers use
// it when there are signs of damage, for example when a follower keeps fetching from the same offset.
func (l *Log) VerifyBatch(offset int64) error {
	list := l.list()
	r, err := l.Read(offset, 1, l.end.Load(), true)
	if err != nil || r.File == nil {
		return err
	}
	defer r.Release()
	data := make([]byte, r.Size)
	_, err = r.ReadAt(data, 0)
	if b := record.Batch(data); err == nil && (len(data) < record.HeaderSize || !plausible(b) || b.Size() != int64(len(data)) || b.CRC() != b.ComputeCRC()) {
		err = fmt.Errorf("%s at %d: %w", r.File.Name(), r.Position, errCorruptLog)
	}
	if err != nil {
		return l.unreadable(list[findSegment(list, offset)], err)
	}
	return nil
}
