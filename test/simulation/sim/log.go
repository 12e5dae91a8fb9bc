package sim

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Log simulates the log of an internal topic partition, for coordinator tests. It assigns offsets, rejects appends from
// stale leader epochs, and reports commits after a delay.
type Log struct {
	world     *World
	epoch     int32
	batches   []record.Batch
	end       int64
	committed int64
	listener  func(int64)

	// Held, if true, keeps records from being committed until Commit is called.
	Held bool
	// Refuse, if not nil, makes the next append fail with this error.
	Refuse error
}

// maxCommitDelay is the maximum delay before a log reports a commit.
const maxCommitDelay = 5 * time.Millisecond

// NewLog returns an empty log in leader epoch 1.
func NewLog(w *World) *Log { return &Log{world: w, epoch: 1} }

// Epoch returns the current leader epoch.
func (l *Log) Epoch() int32 { return l.epoch }

// Batches returns the batches in the log.
func (l *Log) Batches() []record.Batch { return l.batches }

// Append implements statemachine.Log.
func (l *Log) Append(epoch int32, batch []byte) (int64, error) {
	if epoch != l.epoch {
		return 0, kafka.NotLeaderOrFollower
	}
	if err := l.Refuse; err != nil {
		l.Refuse = nil
		return 0, err
	}
	b := record.Batch(slices.Clone(batch))
	b.SetBaseOffset(l.end)
	b.SetLeaderEpoch(epoch)
	l.batches = append(l.batches, b)
	l.end += int64(b.LastOffsetDelta()) + 1
	if !l.Held {
		l.Commit()
	}
	return l.end, nil
}

// Read implements statemachine.Log.
func (l *Log) Read(from int64, visit func(int64, []byte) error) error {
	for _, b := range l.batches {
		if b.LastOffset() < from {
			continue
		}
		bytes := slices.Clone(b)
		err := visit(b.BaseOffset(), bytes)
		clear(bytes) // the bytes are only valid during the call
		if err != nil {
			return err
		}
	}
	return nil
}

// OnCommitted implements statemachine.Log.
func (l *Log) OnCommitted(f func(int64)) {
	l.listener = f
	l.notify()
}

// Commit commits all records. After a random delay, it calls the function that was set with OnCommitted.
func (l *Log) Commit() {
	l.committed = l.end
	l.world.Schedule(time.Duration(l.world.rand.IntN(int(maxCommitDelay))), l.notify)
}

func (l *Log) notify() {
	if l.listener != nil {
		l.listener(l.committed)
	}
}

// Depose starts the next leader epoch and discards all uncommitted records.
func (l *Log) Depose() {
	l.epoch++
	for l.end > l.committed {
		last := len(l.batches) - 1
		l.end = l.batches[last].BaseOffset()
		l.batches = l.batches[:last:last]
	}
}
