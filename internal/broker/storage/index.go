package storage

import (
	"container/list"
	"encoding/binary"
	"errors"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

// A segment's index has roughly one entry per index.interval.bytes of log data. In memory it is a single list. On disk
// it uses Kafka's two files, with big-endian integers and offsets relative to the segment's base offset:
//
//	.index      lastOffset int32, position int32           of the indexed batch
//	.timeindex  timestamp int64, offset int32              the largest timestamp so far, and its batch's last offset;
//	                                                       written only when the timestamp increases
//
// The files are written when a segment is sealed and every few MiB before that, usually without a sync. After a crash
// they may be stale, so an entry is only a hint: code that uses an entry checks that the batch at the entry's position
// ends with the entry's offset.
type indexEntry struct {
	last     uint32 // last offset of the batch
	position uint32 // where the batch starts
	maxLast  uint32 // last offset of the batch with the largest timestamp so far
	number   uint32 // of the entry in the .index file
	maxTime  int64
}

const (
	indexEntrySize     = 8
	timeIndexEntrySize = 12
	indexEntryMemory   = 24
	indexChunk         = 128
)

// index is a segment's index in memory. One writer appends entries, and readers search them without locks.
type index struct {
	count  atomic.Int64
	chunks atomic.Pointer[[]*[indexChunk]indexEntry]
	// omitted counts the entries that are only in the files; see thinindex.go. It never changes once the index is in use.
	omitted int64
}

func (x *index) add(e indexEntry) {
	n := x.count.Load()
	e.number = uint32(n + x.omitted)
	var chunks []*[indexChunk]indexEntry
	if p := x.chunks.Load(); p != nil {
		chunks = *p
	}
	if n == int64(len(chunks))*indexChunk {
		more := append(chunks, new([indexChunk]indexEntry)) // readers do not look beyond their own length
		x.chunks.Store(&more)
		chunks = more
	}
	chunks[n/indexChunk][n%indexChunk] = e
	x.count.Store(n + 1)
}

func (x *index) at(i int64) *indexEntry { return &(*x.chunks.Load())[i/indexChunk][i%indexChunk] }

func (x *index) len() int64 { return x.count.Load() }

// total returns the number of entries, including the omitted ones.
func (x *index) total() int64 { return x.len() + x.omitted }

// lastMatch returns the index of the last entry for which match returns true, or -1. match must return true for a
// prefix of the entries and false for the rest.
func (x *index) lastMatch(match func(*indexEntry) bool) int64 {
	n := int(x.len())
	return int64(sort.Search(n, func(i int) bool { return !match(x.at(int64(i))) })) - 1
}

// prefix returns a copy of the entries for batches that start before the given position.
func (x *index) prefix(position int64) *index {
	p := &index{}
	for i := range x.len() {
		e := x.at(i)
		if int64(e.position) >= position {
			break
		}
		p.add(*e)
	}
	return p
}

// encode returns the contents of both index files for the entries x[from:]. The second argument is the largest
// timestamp in the skipped entries, x[:from].
func (x *index) encode(from, before int64) (offsets, times []byte) {
	for i := from; i < x.len(); i++ {
		e := x.at(i)
		offsets = binary.BigEndian.AppendUint32(offsets, e.last)
		offsets = binary.BigEndian.AppendUint32(offsets, e.position)
		if e.maxTime > before {
			times = appendTimeEntry(times, e.maxTime, e.maxLast)
			before = e.maxTime
		}
	}
	return offsets, times
}

func appendTimeEntry(b []byte, ms int64, last uint32) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(ms))
	return binary.BigEndian.AppendUint32(b, last)
}

// decodeIndex decodes the two index files. It stops at the first entry whose offset or position does not increase, or
// whose position is outside the .log file, which is size bytes long.
func decodeIndex(offsets, times []byte, size int64) *index {
	x := &index{}
	var before indexEntry
	time := indexEntry{maxTime: -1}
	for len(offsets) >= indexEntrySize {
		e := indexEntry{
			last:     binary.BigEndian.Uint32(offsets),
			position: binary.BigEndian.Uint32(offsets[4:]),
		}
		offsets = offsets[indexEntrySize:]
		if e.position <= before.position || e.last <= before.last || int64(e.position) >= size {
			break
		}
		for len(times) >= timeIndexEntrySize {
			ms, last := int64(binary.BigEndian.Uint64(times)), binary.BigEndian.Uint32(times[8:])
			if last > e.last || ms <= time.maxTime {
				break
			}
			time.maxTime, time.maxLast = ms, last
			times = times[timeIndexEntrySize:]
		}
		e.maxTime, e.maxLast = time.maxTime, time.maxLast
		x.add(e)
		before = e
	}
	return x
}

func indexName(segment string) string     { return segment + ".index" }
func timeIndexName(segment string) string { return segment + ".timeindex" }

// readIndexFiles reads a segment's index files. A missing file counts as empty. If an entry is invalid, it and all
// later entries are ignored.
func readIndexFiles(fs vfs.FS, segment string, size int64) (*index, error) {
	var files [2][]byte
	for i, name := range []string{indexName(segment), timeIndexName(segment)} {
		data, err := vfs.ReadFile(fs, name, 1<<30)
		if err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return nil, err
		}
		files[i] = data
	}
	return decodeIndex(files[0], files[1], size), nil
}

// timesCheckBytes is about how much of a segment lacksTimes reads.
const timesCheckBytes = 16 << 10

// lacksTimes reports whether a power cut has kept less of the .timeindex file than of the .index file. The files look the same if
// the timestamps have stopped rising, so lacksTimes compares the last entry with the batches that lead up to it.
func (x *index) lacksTimes(file vfs.File, size int64) bool {
	if x.len() == 0 {
		return false
	}
	last := x.at(x.len() - 1)
	if last.maxLast == last.last {
		return false
	}
	var from int64
	if i := x.lastMatch(func(e *indexEntry) bool { return last.position-e.position > timesCheckBytes }); i >= 0 {
		from = int64(x.at(i).position)
	}
	w := newWalker(file, from, size)
	defer w.close()
	for w.position <= int64(last.position) {
		b, err := w.peek()
		if err != nil {
			return false // the caller checks the entries that it uses
		}
		if b.MaxTimestamp() > last.maxTime {
			return true
		}
		w.skip(b)
	}
	return false
}

// appendFile writes data to a file at the given position, creating the file if necessary.
func appendFile(fs vfs.FS, name string, data []byte, position int64) error {
	f, err := fs.Open(name)
	if errors.Is(err, vfs.ErrNotExist) {
		f, err = fs.Create(name)
	}
	if err != nil {
		return err
	}
	if len(data) > 0 {
		_, err = f.WriteAt(data, position)
	}
	if closed := f.Release(); err == nil {
		err = closed
	}
	return err
}

// indexCache limits the memory used by the indexes of sealed segments, which can be reloaded from disk. When memory is
// low, the cache goes through its queue and evicts the indexes that have not been used since its previous pass.
type indexCache struct {
	memory *memory.Pool

	mu     sync.Mutex
	queue  list.List // of *cachedIndex, in the order they are considered for eviction
	active int64     // the bytes that the indexes of active segments take
}

type cachedIndex struct {
	segment *segment
	index   *index
	bytes   int64
}

// add adds a segment's index to the cache, evicting other indexes if memory is low.
func (c *indexCache) add(s *segment, x *index) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.uncached {
		return
	}
	c.forget(s)
	entry := &cachedIndex{s, x, x.len()*indexEntryMemory + 256}
	s.cached = c.queue.PushBack(entry)
	c.memory.Add(entry.bytes)
	c.evict(s)
}

// evict drops indexes other than that of s while memory is low. The caller must hold mu.
func (c *indexCache) evict(s *segment) {
	for checks := 2 * c.queue.Len(); checks > 0 && c.queue.Len() > 0 && c.memory.Free() < 0; checks-- {
		oldest := c.queue.Front()
		old := oldest.Value.(*cachedIndex)
		if old.segment == s || old.segment.indexUsed.Swap(false) {
			c.queue.MoveToBack(oldest)
			continue
		}
		c.forget(old.segment)
		old.segment.index.CompareAndSwap(old.index, nil)
	}
}

// remove forgets a segment that no longer belongs to its log. Any remaining readers can still use the index.
func (c *indexCache) remove(s *segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.uncached = true
	c.forget(s)
}

// forget removes a segment's entry, if there is one. The caller must hold mu.
func (c *indexCache) forget(s *segment) {
	c.setActive(s, 0)
	if s.cached != nil {
		entry := c.queue.Remove(s.cached).(*cachedIndex)
		c.memory.Add(-entry.bytes)
		s.cached = nil
	}
}
