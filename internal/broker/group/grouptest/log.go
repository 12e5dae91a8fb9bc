// Package grouptest provides what a group coordinator needs in tests: a log, topics and configs.
package grouptest

import (
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Log is an in-memory partition log. It assigns offsets, rejects appends with a stale epoch, and commits
// immediately unless Held is set.
type Log struct {
	Later func(func()) // runs a function soon, without any lock held

	Mu        sync.Mutex
	Epoch     int32
	Batches   []record.Batch
	End       int64
	Committed int64
	listener  func(int64)
	MaxBytes  int   // max.message.bytes; 0 for no limit
	Held      bool  // nothing is committed
	Refuse    error // if set, the next append fails with this error
}

func (l *Log) Append(epoch int32, batch []byte) (int64, error) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if epoch != l.Epoch {
		return 0, kafka.NotLeaderOrFollower
	}
	if err := l.Refuse; err != nil {
		l.Refuse = nil
		return 0, err
	}
	if l.MaxBytes > 0 && len(batch) > l.MaxBytes {
		return 0, kafka.RecordListTooLarge
	}
	b := append(record.Batch{}, batch...)
	b.SetBaseOffset(l.End)
	b.SetLeaderEpoch(epoch)
	l.Batches = append(l.Batches, b)
	l.End += int64(b.LastOffsetDelta()) + 1
	l.Commit()
	return l.End, nil
}

func (l *Log) Read(from int64, visit func(int64, []byte) error) error {
	l.Mu.Lock()
	batches := l.Batches
	l.Mu.Unlock()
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

func (l *Log) OnCommitted(f func(int64)) {
	l.Mu.Lock()
	l.listener = f
	l.Mu.Unlock()
	l.notify()
}

// Commit commits all records and notifies the listener a little later, like a log with followers on other nodes.
func (l *Log) Commit() {
	if !l.Held {
		l.Committed = l.End
		l.Later(l.notify)
	}
}

func (l *Log) notify() {
	l.Mu.Lock()
	listener, committed := l.listener, l.Committed
	l.Mu.Unlock()
	if listener != nil {
		listener(committed)
	}
}

// Depose ends the leader epoch, and removes uncommitted records.
func (l *Log) Depose() {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.Epoch++
	for l.End > l.Committed {
		last := len(l.Batches) - 1
		l.End = l.Batches[last].BaseOffset()
		l.Batches = l.Batches[:last:last]
	}
}
