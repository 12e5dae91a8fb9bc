package storage

// The index of a full segment takes 6 MiB, and a node can have thousands of active segments. The cache cannot evict their
// indexes, because the writers add to them. Loading a whole index for each reader would also be slow.
//
// Active indexes are therefore charged to the memory for indexes, and may use half of it. Beyond that, a writer thins its
// index: of the entries that are in the files, it keeps a few hundred at even distances. The files keep all entries.
// A reader near the log's end uses the ring, and notices nothing. Any other lookup by offset or position reads the
// entries between two kept ones from the .index file. A lookup by time walks from the kept entry.

import (
	"encoding/binary"
	"sort"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// thinEntries is how many of the written entries a thinned index keeps at most, besides the last.
const thinEntries = 512

// chargeIndexes puts the indexes that recovery has loaded under the limit. The log must have no writer yet.
func (l *Log) chargeIndexes() {
	for _, s := range l.list() {
		switch x := s.index.Load(); {
		case x == nil:
		case s.tail.Load() == nil:
			s.cache.add(s, x)
		default:
			s.limitIndex()
		}
	}
}

// limitIndex charges the index of an active segment, and thins it if memory is low. The caller must hold the partition's
// mutex.
func (s *segment) limitIndex() {
	x := s.index.Load()
	written := s.indexWritten - x.omitted
	canShrink := written > thinEntries+indexChunk
	if canShrink && !s.cache.hasRoom(s, x.activeBytes()) {
		x = x.thinned(s.indexWritten)
		s.index.Store(x)
	}
	s.indexChunks = x.len() / indexChunk
	s.cache.charge(s, x.activeBytes())
}

// activeBytes returns the size of the full chunks. One more is part of what any partition costs.
func (x *index) activeBytes() int64 { return x.len() / indexChunk * indexChunk * indexEntryMemory }

// thinned returns a copy that omits most of the entries whose numbers are below written.
func (x *index) thinned(written int64) *index {
	stride := int64(1) // a power of two, so that an earlier thinning has kept all entries that this one needs
	for written > stride*thinEntries {
		stride *= 2
	}
	thin := &index{}
	for i := range x.len() {
		e := x.at(i)
		if number := int64(e.number); number%stride == 0 || number >= written-1 {
			thin.omitted = number - thin.len()
			thin.add(*e)
		}
	}
	return thin
}

// hasRoom reports whether the index of an active segment may take some bytes. Several directories share the pool, so it
// can be short although this cache has evicted all that it can.
func (c *indexCache) hasRoom(s *segment, bytes int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active-s.charged+bytes <= c.memory.Limit()/2 && c.memory.Free() >= 0
}

// charge records the size of an active segment's index, and evicts other indexes if memory is low.
func (c *indexCache) charge(s *segment, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.uncached {
		c.setActive(s, bytes)
		c.evict(s)
	}
}

// setActive is like charge, but evicts nothing. The caller must hold mu.
func (c *indexCache) setActive(s *segment, bytes int64) {
	c.memory.Add(bytes - s.charged)
	c.active += bytes - s.charged
	s.charged = bytes
}

// loadWholeIndex is like loadIndex, but omits no entries. It may lack those of the last few MiB.
func (s *segment) loadWholeIndex(file vfs.File, size int64) (*index, error) {
	x, err := s.loadIndex(file, size)
	if err != nil || x.omitted == 0 {
		return x, err
	}
	return readIndexFiles(s.fs, s.path, size)
}

// startFromOmitted is startFromIndex for the entries that x omits after its entry i. If none of them helps, for whatever
// reason, the caller starts at entry i.
func (s *segment) startFromOmitted(x *index, i int64, file vfs.File, size int64, holds func(*indexEntry) bool) (position int64, ok bool) {
	if x.omitted == 0 || i+1 >= x.len() {
		return 0, false
	}
	from, to := int64(x.at(i).number)+1, int64(x.at(i+1).number)
	if from == to {
		return 0, false
	}
	buffer := scanBuffers.Get().(*[]byte)
	defer scanBuffers.Put(buffer)
	entries := s.readIndexEntries(*buffer, from, to)
	e := indexEntry{maxTime: x.at(i + 1).maxTime} // the file has no times, and this is their upper bound
	decode := func(n int) *indexEntry {
		e.last = binary.BigEndian.Uint32(entries[n*indexEntrySize:])
		e.position = binary.BigEndian.Uint32(entries[n*indexEntrySize+4:])
		return &e
	}
	matches := sort.Search(len(entries)/indexEntrySize, func(n int) bool { return !holds(decode(n)) })
	if matches == 0 {
		return 0, false
	}
	found := decode(matches - 1)
	last, err := lastOffsetAt(file, int64(found.position), size)
	valid := err == nil && last == s.base+int64(found.last) && found.position > x.at(i).position
	return int64(found.position), valid
}

// readIndexEntries reads as many of the entries [from, to) of the .index file into a buffer as it can.
func (s *segment) readIndexEntries(buffer []byte, from, to int64) []byte {
	file, err := s.fs.Open(indexName(s.path))
	if err != nil {
		return nil
	}
	defer file.Release()
	buffer = buffer[:min(int64(len(buffer)), (to-from)*indexEntrySize)]
	n, _ := file.ReadAt(buffer, from*indexEntrySize)
	return buffer[:n]
}
