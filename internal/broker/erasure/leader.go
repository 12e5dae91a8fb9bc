package erasure

import (
	"bytes"
	"cmp"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// searchTime is how long a leader keeps a search after the last question about it.
const searchTime = 30 * time.Second

// mark says where a partition's records of a key end.
type mark struct {
	End                             int64
	Epoch                           int32 // of the leader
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
	name               []byte
	next, end, movedAt int64
	dropped            atomic.Bool
	askedAt            atomic.Int64
	result             atomic.Pointer[mark]
}

func (s *Service) mark(c wire.Erase, answer func(map[int32]mark, error)) {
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
		if marks[n] = m; m.Found {
			p.HoldDelayed()
		}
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
	found, err := f.step()
	m := mark{End: f.end, Epoch: f.epoch, Found: found, Tombstone: found && p.Settings().Closed == nil}
	if m.Tombstone {
		if _, kind, _ := find(s.Replicas.Image(), p.TopicID, wire.Erase{Key: f.name, Ticket: f.ticket}); kind != 0 {
			return // the question was late, and nothing would remove a second tombstone
		}
		m.End, err = p.AppendTombstone(f.epoch, f.name)
	}
	switch {
	case err != nil:
		f.result.Store(&mark{Waiting: err.Error(), Working: s.now()-f.movedAt < 5000})
		s.scans.After(20*time.Millisecond, func() { s.scan(f) })
	case found || f.next >= f.end:
		m.Done = true
		f.result.Store(&m)
	default:
		f.movedAt = s.now()
		f.result.Store(nil)
		s.scans.Do(func() { s.scan(f) })
	}
}

func (f *search) step() (found bool, err error) {
	p, size := f.partition, 1<<20
	if f.next = max(f.next, p.LogStart()); p.Index() != nil {
		if entries, err := p.Index().List(f.key, f.next, f.end, 1); err == nil && len(entries) == 0 {
			f.next = f.end
		} else if err == nil {
			f.next, size = entries[0].Offset(), 1
		}
	}
	if f.next >= f.end {
		return false, nil
	}
	batches, _, err := p.ReadBatches(f.next, size, f.end, false)
	next := f.end
	for _, b := range batches {
		if next = b.LastOffset() + 1; !b.Control() && err == nil {
			err = b.Records(record.Stored, func(r record.Record) error {
				found = found || r.Key != nil && bytes.Equal(r.Key, f.name)
				return nil
			})
		}
	}
	if err == nil && !found {
		f.next = next
	}
	return found, err
}
