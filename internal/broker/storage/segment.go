package storage

import (
	"container/list"
	"errors"
	"fmt"
	"math"
	"path"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	logSuffix      = ".log"
	snapshotSuffix = ".snapshot"
	cleanedSuffix  = ".cleaned"
	swapSuffix     = ".swap"

	indexFlushBytes  = 4 << 20   // bytes appended between writes of the active segment's index
	writebackBytes   = 512 << 10 // bytes appended between requests to start kernel writeback
	reserveThreshold = 128 << 10 // segments of this size, or of 1/16 of segment.bytes, preallocate disk space
	maxReserve       = 16 << 20  // maximum size of a single preallocation
)

var errRetired = errors.New("segment is retired")

// segment is one .log file of a log, with its index. The last segment of a log is active: it receives appends. The
// others are sealed. Compaction never modifies a sealed segment, but replaces it with a new segment that has new files.
// A truncation also creates a new segment struct, which continues to use the truncated file.
type segment struct {
	fs    vfs.FS
	cache *indexCache
	base  int64
	path  string // path of the segment's files without the suffix

	size  atomic.Int64             // readers may read up to here
	file  atomic.Pointer[openFile] // nil if it is not open
	used  atomic.Bool              // the file was used since the last search for idle files
	index atomic.Pointer[index]    // nil if it is not loaded
	// The index of aborted transactions; see transactions.go. The file exists only if it has entries.
	aborted     atomic.Pointer[openFile] // nil if it is not open
	abortedSize atomic.Int64
	tail        atomic.Pointer[ring] // the positions of the latest batches; nil if the segment is sealed

	flaw atomic.Pointer[Flaw] // nil if no damage is known; changed only with mu held

	counts segmentCounts // see count.go

	indexUsed atomic.Bool // the index was used since the cache last checked it
	// Guarded by indexCache.mu.
	cached   *list.Element // this segment's entry in the index cache, or nil
	uncached bool          // the segment no longer belongs to its log and must not be cached again
	charged  int64         // the bytes that its index takes while the segment is active

	mu      sync.Mutex // guards retired; also held while opening files and loading the index
	retired bool

	timesKnown atomic.Bool  // maxTime and maxLast are set; if not, largestTime reads them from the files
	maxTime    atomic.Int64 // the largest timestamp, or -1
	maxLast    atomic.Int64 // the last offset of the batch with that timestamp

	recordTime atomic.Pointer[recordTime] // nil if the records have not been read; see old_format_age.go
	arrivedMs  atomic.Int64               // 0 until the file's time has been read; see lastarrival.go

	writebackEnd atomic.Int64 // writeback has been requested, or a round has synced the file, up to this position

	// Guarded by the partition's mutex, and used only while the segment is active.
	sinceIndex     int64 // bytes since the last index entry
	firstTimestamp int64 // largest timestamp of the first batch, from which segment.ms is measured; -1 if there is none
	began          beginning
	jitterMs       int64
	torn           bool  // a failed write may have left bytes after size
	reserved       int64 // bytes of the file that have disk space reserved
	indexWritten   int64 // number of entries written to the index files
	timesWritten   int64 // size of the .timeindex file
	indexedSize    int64 // size of the log when the index files were last written
	indexChunks    int64 // the full chunks of the index when it was last charged
}

type openFile struct{ vfs.File }

func segmentPath(dir string, base int64) string {
	return path.Join(dir, fmt.Sprintf("%020d", base))
}

func newSegment(fs vfs.FS, cache *indexCache, dir string, base int64) *segment {
	s := &segment{fs: fs, cache: cache, base: base, path: segmentPath(dir, base), firstTimestamp: record.NoTimestamp}
	s.maxTime.Store(record.NoTimestamp)
	s.maxLast.Store(base)
	return s
}

// acquire returns the segment's file, opening it if necessary. The caller must release the file.
func (s *segment) acquire() (vfs.File, error) {
	if !s.used.Load() {
		s.used.Store(true)
	}
	return s.open(&s.file, logSuffix)
}

// open returns one of the segment's files with an additional reference, opening it if necessary.
func (s *segment) open(slot *atomic.Pointer[openFile], suffix string) (vfs.File, error) {
	if f := slot.Load(); f != nil && f.Retain() {
		return f.File, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.retired {
		return nil, errRetired
	}
	f := slot.Load()
	if f == nil {
		file, err := s.fs.Open(s.path + suffix)
		if err != nil {
			return nil, err
		}
		if slot == &s.file {
			file = vfs.NewTail(file)
		}
		f = &openFile{file}
		slot.Store(f)
	}
	if !f.Retain() {
		return nil, errRetired
	}
	return f.File, nil
}

// closeFiles closes the segment's files. The caller must hold mu.
func (s *segment) closeFiles() {
	if f := s.file.Load(); f != nil {
		if tail, ok := f.File.(*vfs.Tail); ok {
			_ = tail.Close() // an error has taken the directory offline
		}
	}
	for _, slot := range []*atomic.Pointer[openFile]{&s.file, &s.aborted} {
		if f := slot.Swap(nil); f != nil {
			f.Release() // the file was only read, or has been synced, so closing it cannot lose data
		}
	}
}

// retire closes the segment. Readers that hold the file can still read it.
func (s *segment) retire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retired = true
	s.closeFiles()
	s.cache.remove(s)
}

// explain returns errRetired in the place of an error from a retired segment, whose file a truncation may have changed.
func (s *segment) explain(err error) error {
	if err != nil && s.isRetired() {
		return errRetired
	}
	return err
}

// indexBatch adds a batch to s.tail, unless the segment is sealed. If the log has grown by more than interval bytes
// since the last index entry, it adds the batch to the index, too. For the active segment, the caller must hold the
// partition's mutex.
func (s *segment) indexBatch(b record.Batch, position, size, interval int64) {
	base, last, ms := b.BaseOffset(), b.LastOffset(), b.MaxTimestamp()
	if ms > s.maxTime.Load() {
		s.maxTime.Store(ms)
		s.maxLast.Store(last)
	}
	if s.firstTimestamp == record.NoTimestamp {
		s.firstTimestamp = ms
	}
	if s.sinceIndex > interval {
		s.index.Load().add(indexEntry{
			last: uint32(last - s.base), position: uint32(position),
			maxLast: uint32(s.maxLast.Load() - s.base), maxTime: s.maxTime.Load(),
		})
		s.sinceIndex = 0
	}
	s.sinceIndex += size
	if tail := s.tail.Load(); tail != nil {
		if grown := tail.add(base, last, position); grown != tail {
			s.tail.Store(grown)
		}
	}
}

// fits reports whether a batch with the given last offset and length in bytes may be appended to a segment of the given
// size.
func (s *segment) fits(last, bytes, size int64, o *Options) bool {
	return size == 0 || size+bytes <= o.SegmentBytes && size+bytes <= math.MaxInt32 && last-s.base <= math.MaxInt32 &&
		s.index.Load().total()*indexEntrySize < o.IndexBytes
}

// maintain performs periodic upkeep on a growing segment: it reserves disk space, starts writeback, and writes the
// index.
func (s *segment) maintain(file vfs.File, size int64, o *Options) error {
	if s.reserved < size {
		s.reserved = size
	}
	switch threshold := min(reserveThreshold, o.SegmentBytes/16); {
	case o.Preallocate && s.reserved < o.SegmentBytes:
		_ = file.Preallocate(0, o.SegmentBytes) // ignore errors: if the disk is full, a later write fails
		s.reserved = o.SegmentBytes
	case size >= threshold && s.reserved-size < threshold/4 && s.reserved < o.SegmentBytes:
		// Reserve no more additional space than the segment already uses, so that small partitions reserve little.
		ahead := min(size, maxReserve, o.SegmentBytes-s.reserved)
		_ = file.Preallocate(s.reserved, ahead)
		s.reserved += ahead
	}
	if from := s.writebackEnd.Load(); size-from >= writebackBytes {
		file.StartWriteback(from, size-from)
		s.writebackEnd.Store(size)
	}
	return s.maintainIndex(size)
}

// maintainIndex writes the index if that is due, and keeps it within the memory for indexes.
func (s *segment) maintainIndex(size int64) (err error) {
	due := size-s.indexedSize >= indexFlushBytes
	if due {
		err = s.writeIndex(size)
	}
	if grown := s.index.Load().len()/indexChunk > s.indexChunks; due || grown {
		s.limitIndex()
	}
	return err
}

// writeIndex appends the new entries to the index files.
func (s *segment) writeIndex(size int64) error {
	x := s.index.Load()
	before := int64(record.NoTimestamp)
	from := s.indexWritten - x.omitted
	if from > 0 {
		before = x.at(from - 1).maxTime
	}
	offsets, times := x.encode(from, before)
	if err := appendFile(s.fs, indexName(s.path), offsets, s.indexWritten*indexEntrySize); err != nil {
		return err
	}
	if err := appendFile(s.fs, timeIndexName(s.path), times, s.timesWritten); err != nil {
		return err
	}
	s.indexWritten = x.total()
	s.timesWritten += int64(len(times))
	s.indexedSize = size
	return nil
}

// seal finalizes the index files and releases reserved disk space. The last entry of the .timeindex file then holds the
// segment's largest timestamp.
func (s *segment) seal() error {
	size := s.size.Load()
	if err := s.flushTail(); err != nil {
		return err
	}
	if err := s.writeIndex(size); err != nil {
		return err
	}
	x := s.index.Load()
	known := int64(record.NoTimestamp)
	if x.len() > 0 {
		known = x.at(x.len() - 1).maxTime
	}
	if ms := s.maxTime.Load(); ms > known {
		entry := appendTimeEntry(nil, ms, uint32(s.maxLast.Load()-s.base))
		if err := appendFile(s.fs, timeIndexName(s.path), entry, s.timesWritten); err != nil {
			return err
		}
		s.timesWritten += timeIndexEntrySize
	}
	if s.reserved > size {
		file, err := s.acquire()
		if err != nil {
			return err
		}
		err = file.Truncate(size)
		file.Release()
		if err != nil {
			return err
		}
		if ms := s.arrivedMs.Load(); ms != 0 { // space is reserved only by an append
			s.setArrival(s.path+logSuffix, ms)
		}
		s.reserved = size
	}
	return nil
}

// files returns the names of the segment's files.
func (s *segment) files() []string {
	names := []string{s.path + logSuffix, indexName(s.path), timeIndexName(s.path), s.path + abortedSuffix}
	if s.flaw.Load() != nil {
		names = append(names, s.path+flawSuffix)
	}
	return names
}

// unlink removes the segment's files.
func (s *segment) unlink() error {
	for _, name := range s.files() {
		if err := s.fs.Remove(name); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// trimIndexFiles removes any stale entries that a truncation or crash left at the end of the index files. The removal
// must be durable: the segment grows again with different batches, and a later crash must not bring back the old
// entries.
func (s *segment) trimIndexFiles(h *health) error {
	for _, file := range []struct {
		name string
		size int64
	}{{indexName(s.path), s.indexWritten * indexEntrySize}, {timeIndexName(s.path), s.timesWritten}} {
		size, err := s.fs.Size(file.name)
		if errors.Is(err, vfs.ErrNotExist) || err == nil && size <= file.size {
			continue
		}
		if err != nil {
			return err
		}
		f, err := s.fs.Open(file.name)
		if err != nil {
			return err
		}
		f.DiscardErrors() // only the new size must be durable; entries are checked when they are read
		err = h.truncate(f, file.size)
		f.Release()
		if err != nil {
			return err
		}
	}
	return nil
}
