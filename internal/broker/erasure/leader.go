package erasure

import (
	"bytes"
	"cmp"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// searchTime is how long a leader keeps a search after the last question about it.
const searchTime = 30 * time.Second

// mark says where a partition's records of a key end.
type mark struct {
	End                             int64
	Epoch                           int32      // of the leader
	Spans                           [][2]int64 // see metadata.Erasure
	Found, Tombstone, Done, Working bool
	Waiting                         string
}

type searchKey struct {
	ticket    uint64
	key       kafka.KeyHash
	partition *replica.Partition
	epoch     int32
}

// search looks for a key in one partition.
type search struct {
	searchKey
	name                    []byte
	next, end, movedAt      int64
	first, last             int64 // the offsets of the key's records so far, if found is set
	found, deleted, holding bool  // deleted means that the last one is a tombstone
	dropped                 atomic.Bool
	askedAt                 atomic.Int64
	result                  atomic.Pointer[mark]
}

func (s *Service) mark(c question, answer func(map[int32]mark, error)) {
	marks := map[int32]mark{}
	for n := range s.Cluster.PartitionCount(c.Topic) {
		p := s.Replicas.TopicNamed(c.Topic).Partition(n)
		if p == nil || p.CheckLeader(-1) != kafka.None {
			continue
		}
		key := searchKey{c.Ticket, kafka.HashKey(p.TopicID, c.Key), p, p.State().LeaderEpoch}
		f := s.searches[key]
		if f == nil {
			f = &search{searchKey: key, name: c.Key, end: p.Log().End()}
			s.searches[key] = f
			f.askedAt.Store(s.now())
			s.scans.Do(func() { s.scan(f) })
			s.expire(f)
		}
		f.askedAt.Store(s.now())
		m := *cmp.Or(f.result.Load(), &mark{Working: true, Waiting: "searching"})
		if committed := p.HighWatermark(); m.Done && (committed < m.End || m.Tombstone && committed == m.End || p.CheckLeader(key.epoch) != kafka.None) {
			m.Done, m.Waiting = false, "its last records are not committed yet"
		}
		marks[n] = m
	}
	answer(marks, nil)
}

func (s *Service) abandoned(f *search) bool {
	return s.stopped.Load() || s.now()-f.askedAt.Load() > searchTime.Milliseconds()
}

func (s *Service) expire(f *search) {
	s.loop.After(searchTime, func() {
		if s.abandoned(f) {
			f.dropped.Store(true)
			delete(s.searches, f.searchKey)
		} else {
			s.expire(f)
		}
	})
}

// scan goes on with a search, and appends the tombstone if it finds the key.
func (s *Service) scan(f *search) {
	p := f.partition
	if f.dropped.Load() || s.stopped.Load() {
		return
	}
	var err error
	linked := p.Settings().Closed != nil
	if !f.found || linked {
		err = f.step()
	}
	m := mark{End: f.end, Epoch: f.epoch, Found: f.found, Tombstone: f.found && (!linked || f.deleted)}
	switch {
	case !m.Tombstone:
	case linked: // it takes no writes, but may have its source's tombstone
		m.End = f.last
	case s.recorded(f):
		return // the question was late, and nothing would remove a second tombstone
	default:
		s.holdDelayed(f)
		m.End, err = p.AppendTombstone(f.epoch, f.name)
	}
	switch {
	case err != nil:
		f.result.Store(&mark{Waiting: err.Error(), Working: s.now()-f.movedAt < 5000})
		s.scans.After(20*time.Millisecond, func() { s.scan(f) })
	case f.found && !linked || f.next >= f.end:
		m.Done, m.Spans = true, f.spans(s.Replicas.Image(), m.End)
		f.result.Store(&m)
	default:
		f.movedAt = s.now()
		f.result.Store(nil)
		s.scans.Do(func() { s.scan(f) })
	}
}

func (s *Service) recorded(f *search) bool {
	_, state := s.Replicas.Image().FindErasure(f.key, f.ticket)
	return state != metadata.ErasureAbsent
}

// holdDelayed keeps the key's delayed records from being copied past the tombstone, until the erasure is recorded.
func (s *Service) holdDelayed(f *search) {
	var wait func()
	wait = func() {
		if f.dropped.Load() || s.stopped.Load() || s.recorded(f) {
			f.partition.Eraser().HoldDelayed(-1)
		} else {
			s.loop.After(100*time.Millisecond, wait)
		}
	}
	if !f.holding && f.partition.Settings().Limits.Timed {
		f.holding = true
		f.partition.Eraser().HoldDelayed(1)
		wait()
	}
}

func (f *search) step() error {
	p, size := f.partition, 1<<20
	f.next = max(f.next, p.LogStart())
	if x := p.Index(); x != nil {
		if entries, err := x.List(f.key, f.next, f.end, 1); err == nil && len(entries) == 0 {
			f.next = f.end
		} else if err == nil {
			f.next, size = entries[0].Offset(), 1
		}
	}
	if f.next >= f.end {
		return nil
	}
	batches, _, err := p.ReadBatches(f.next, size, f.end, false)
	if err != nil {
		return err
	}
	f.next = f.end
	for _, b := range batches {
		if f.next = b.LastOffset() + 1; !b.Control() && b.Records(record.Stored, f.visit) != nil {
			p.Eraser().NoteOpaque(b.BaseOffset())
		}
	}
	return nil
}

func (f *search) visit(r record.Record) error {
	if r.Key != nil && bytes.Equal(r.Key, f.name) {
		if !f.found {
			f.first = r.Offset
		}
		f.found, f.last, f.deleted = true, r.Offset, r.Value == nil
	}
	return nil
}

// maxSpans limits the size of an erasure in the metadata.
const maxSpans = 200

// spans says which of a partition's objects need a rewrite. No index can tell that later, because it may have been built from
// a log that was erased before the objects.
func (f *search) spans(image *metadata.Image, end int64) [][2]int64 {
	p, at := f.partition, f.next
	if f.found {
		at = f.first
	}
	if list, _ := p.Tier(); list.Objects == 0 {
		return nil
	}
	spans := [][2]int64{{0, p.LogStart()}} // deleted records can still be stored
	for x := p.Index(); x != nil && len(spans) < maxSpans; {
		entries, err := x.List(f.key, at, f.end, 1)
		if err != nil {
			break
		} else if len(entries) == 0 {
			at = f.end
			break
		}
		at = entries[0].Offset()
		o, ok := image.ObjectAt(p.ID(), at)
		if !ok {
			break
		}
		spans, at = append(spans, [2]int64{at, o.End}), o.End
	}
	return append(spans, [2]int64{at, end})
}
