package replica

import (
	"errors"
	"io"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// machineLog adapts a partition to statemachine.Log.
type machineLog struct{ p *Partition }

// MachineLog returns the partition as the log of a state machine. Only one machine can use it at a time.
func (p *Partition) MachineLog() statemachine.Log { return machineLog{p} }

func (l machineLog) Append(epoch int32, batch []byte) (next int64, err error) {
	if len(batch) > l.p.settings.Load().Limits.MaxBytes {
		return 0, kafka.RecordListTooLarge
	}
	return l.p.appendOwn(epoch, batch)
}

// appendOwn appends a batch that this node has built as the leader in the given epoch. It returns the offset that
// follows the batch's last record.
func (p *Partition) appendOwn(epoch int32, batch []byte) (next int64, err error) {
	done := completionsPool.Get().(*completions)
	defer func() {
		done.run()
		done.reset()
		completionsPool.Put(done)
	}()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleLeader || p.leaderEpoch != epoch {
		return 0, kafka.NotLeaderOrFollower
	}
	if code := p.leads(-1); code != kafka.None {
		return 0, code
	}
	log := p.log.Load()
	one := storage.Append{Batch: batch, Coordinator: true}
	if err := log.AppendAsLeader(epoch, p.manager.now(), []*storage.Append{&one}); err != nil {
		return 0, err
	}
	if one.Err != kafka.None {
		return 0, one.Err
	}
	log.Directory().Flush(log)
	p.parked.wakeFollowers(done)
	if p.settings.Load().Memory {
		p.advance(log, done)
	}
	return one.LastOffset + 1, nil
}

// readChunk is the number of bytes that are read at a time while a machine is loaded.
const readChunk = 1 << 20

func (l machineLog) Read(from int64, visit func(offset int64, batch []byte) error) error {
	log := l.p.log.Load()
	if log == nil {
		return kafka.KafkaStorageError
	}
	end := log.End()
	from = max(from, log.LogStart())
	for from < end {
		found, err := log.Read(from, readChunk, end, true)
		if err != nil {
			return err
		}
		if found.Size == 0 {
			return nil
		}
		if err := readBatches(log, found, visit); err != nil {
			return err
		}
		from = found.NextOffset
	}
	return nil
}

// readBatches reads a range of the log and visits its batches. If a batch is damaged, the log goes offline, so that
// another replica can become the leader.
func readBatches(log *storage.Log, found storage.Range, visit func(offset int64, batch []byte) error) error {
	defer found.Release()
	buffer := make([]byte, found.Size)
	if n, err := found.ReadAt(buffer, 0); n < len(buffer) {
		if err == nil || err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return err
	}
	next := found.FirstOffset
	err := record.Split(buffer, func(b record.Batch) error {
		if b.CRC() != b.ComputeCRC() {
			return record.ErrCorrupt
		}
		next = b.LastOffset() + 1
		return visit(b.BaseOffset(), b)
	})
	if errors.Is(err, record.ErrCorrupt) || errors.Is(err, record.ErrShort) {
		if damaged := log.VerifyBatch(next); damaged != nil {
			return damaged
		}
	}
	return err
}

func (l machineLog) OnCommitted(f func(offset int64)) {
	l.p.mu.Lock()
	l.p.committed = f
	watermark := l.p.watermark.Load()
	l.p.mu.Unlock()
	if f != nil {
		f(watermark)
	}
}
