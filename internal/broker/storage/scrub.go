package storage

import (
	"encoding/binary"
	"errors"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// Recovery does not read old segments, and fetches send them without looking at them. Damage there would stay unknown
// until a consumer ran into it, perhaps after the other replicas had been lost too. So the node reads its logs from
// time to time, and records what it finds as flaws. It reads past the page cache, which can hold good copies of
// what the disk has lost.

// scrubOpenCost is what opening a segment counts as, in bytes read.
const scrubOpenCost = 16 << 10

// Scrub is a check of one log's files. It runs concurrently with the writer and the readers.
type Scrub struct {
	log   *Log
	quick bool
	from  int64 // the segments that start below this offset have been checked

	// The segment in progress, or nil.
	segment        *segment
	sealed, whole  bool  // whole means that the check began at the segment's start
	position, size int64 // where the check continues and ends
	next, limit    int64 // as in checker
	flaw           *Flaw
}

// Scrub starts to check the checksums of all batches, and that no segment is missing. A quick scrub finds only segments
// that are missing or cut short: it reads the last batches of each sealed segment, and all of a segment that has a flaw.
func (l *Log) Scrub(quick bool) *Scrub { return &Scrub{log: l, quick: quick} }

// Step checks about maxBytes more. It returns how much it has read, and whether the scrub is over.
func (s *Scrub) Step(maxBytes int64) (read int64, done bool) {
	l := s.log
	if l.usable() != nil || (s.segment == nil || s.segment.isRetired()) && !s.nextSegment() {
		return 0, true
	}
	// A failed write of records that are not synced yet is no flaw: the sync reports it, and the next start repairs it.
	if s.position == 0 && s.limit > l.synced.Load() {
		if _, err := l.dir.syncLogs([]*Log{l}, 1); err != nil {
			return 0, true
		}
	}
	file, err := s.segment.openByName() // which notices a file that has been removed
	if err == nil {
		read, err = s.read(vfs.Uncached(file), maxBytes, l.LatestEpoch())
		_ = file.Release()
	}
	switch {
	case errors.Is(err, vfs.ErrNotExist):
		l.flaws.set(s.segment, flawFrom(s.segment.base, s.limit, 0, s.segment.path+logSuffix+" is missing"))
		s.segment = nil
	case err != nil:
		_ = l.unreadable(s.segment, err)
		s.segment = nil
	case s.position >= s.size:
		s.finishSegment()
	}
	return read + scrubOpenCost, false
}

// nextSegment chooses the next segment to check, and reports whether there is one.
func (s *Scrub) nextSegment() bool {
	l := s.log
	for {
		l.mu.Lock() // a rewritten segment is in the list before its file has its name
		segments := l.segments.Load()
		l.mu.Unlock()
		list := *segments
		i := findSegment(list, s.from)
		if list[i].base < s.from {
			i++
		}
		if i == len(list) {
			return false
		}
		seg := list[i]
		*s = Scrub{log: l, quick: s.quick, from: seg.base + 1, segment: seg, sealed: i < len(list)-1,
			whole: !s.quick || seg.flaw.Load() != nil, size: seg.size.Load(), next: seg.base}
		if s.limit = l.nextEnd.Load(); s.sealed {
			s.limit = list[i+1].base
		}
		if l.segments.Load() != segments {
			s.from = seg.base
		} else if s.sealed || s.whole && (s.size > 0 || seg.flaw.Load() != nil) {
			return true
		}
	}
}

func (s *Scrub) read(file vfs.File, maxBytes int64, latestEpoch int32) (read int64, err error) {
	if !s.whole && s.position == 0 {
		s.position, s.next = s.segment.lastIndexed(file, s.size)
	}
	start := s.position
	c := newChecker(file, s.position, s.size, s.next, s.limit, max(latestEpoch, 0))
	defer c.close()
	for !c.done() && c.w.position-start < maxBytes {
		v, err := c.check()
		if err != nil {
			return 0, err
		}
		from, position, to := c.next, c.w.position, int64(0)
		if v.header != nil {
			c.accept(v.header)
			to = c.next
		} else if to, err = c.skipDamage(); err != nil {
			return 0, err
		} else {
			c.next = to
		}
		if v.reason != "" {
			s.found(flawFrom(from, to, position, v.reason))
		}
	}
	s.position, s.next = c.w.position, c.next
	return s.position - start, nil
}

func (s *Scrub) found(f Flaw) {
	if s.flaw == nil {
		s.flaw = &f
	}
	s.flaw.To = f.To
}

func (s *Scrub) finishSegment() {
	l, seg := s.log, s.segment
	if s.sealed && s.next < s.limit && l.rewriter.neverCompacted(seg.base) {
		s.found(flawFrom(s.next, s.limit, s.size, gapReason(seg, s.next, s.limit)))
	}
	if s.segment = nil; s.flaw != nil {
		l.flaws.set(seg, *s.flaw)
	} else if s.whole {
		l.flaws.clear(seg)
	}
}

// lastIndexed returns the position and base offset of the batch that the last entry of the index file names. If there
// is no such batch, it returns those of the segment's start.
func (s *segment) lastIndexed(log vfs.File, size int64) (position, offset int64) {
	file, err := s.fs.Open(indexName(s.path))
	if err != nil {
		return 0, s.base
	}
	defer file.Release()
	var entry [indexEntrySize]byte
	length, _ := file.Size()
	if n, _ := file.ReadAt(entry[:], max(length/indexEntrySize-1, 0)*indexEntrySize); n < len(entry) {
		return 0, s.base
	}
	position = int64(binary.BigEndian.Uint32(entry[4:]))
	w := newWalker(log, position, size)
	defer w.close()
	if b, err := w.peek(); err == nil && b.LastOffset() == s.base+int64(binary.BigEndian.Uint32(entry[:4])) {
		return position, b.BaseOffset()
	}
	return 0, s.base
}
