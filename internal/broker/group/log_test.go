package group

import (
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// memoryLog is an in-memory partition log. It assigns offsets, rejects appends with a stale epoch, and commits
// immediately unless held is set.
type memoryLog struct {
	later func(func()) // runs a function soon, without any lock held

	mu        sync.Mutex
	epoch     int32
	batches   []record.Batch
	end       int64
	committed int64
	listener  func(int64)
	maxBytes  int   // max.message.bytes; 0 for no limit
	held      bool  // nothing is committed
	refuse    error // if set, the next append fails with this error
}

func (l *memoryLog) Append(epoch int32, batch []byte) (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if epoch != l.epoch {
		return 0, kafka.NotLeaderOrFollower
	}
	if err := l.refuse; err != nil {
		l.refuse = nil
		return 0, err
	}
	if l.maxBytes > 0 && len(batch) > l.maxBytes {
		return 0, kafka.RecordListTooLarge
	}
	b := append(record.Batch{}, batch...)
	b.SetBaseOffset(l.end)
	b.SetLeaderEpoch(epoch)
	l.batches = append(l.batches, b)
	l.end += int64(b.LastOffsetDelta()) + 1
	l.commit()
	return l.end, nil
}

func (l *memoryLog) Read(from int64, visit func(int64, []byte) error) error {
	l.mu.Lock()
	batches := l.batches
	l.mu.Unlock()
	for _, b := range batches {
		if b.LastOffset() < from {
			continue
		}
		bytes := append([]byte{}, b...)
		err := visit(b.BaseOffset(), bytes)
		clear(bytes) // the bytes are only valid during the call
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *memoryLog) OnCommitted(f func(int64)) {
	l.mu.Lock()
	l.listener = f
	l.mu.Unlock()
	l.notify()
}

// commit commits all records and notifies the listener a little later, like a log with followers on other nodes.
func (l *memoryLog) commit() {
	if !l.held {
		l.committed = l.end
		l.later(l.notify)
	}
}

func (l *memoryLog) notify() {
	l.mu.Lock()
	listener, committed := l.listener, l.committed
	l.mu.Unlock()
	if listener != nil {
		listener(committed)
	}
}

// depose ends the leader epoch, and removes uncommitted records.
func (l *memoryLog) depose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epoch++
	for l.end > l.committed {
		last := len(l.batches) - 1
		l.end = l.batches[last].BaseOffset()
		l.batches = l.batches[:last:last]
	}
}
