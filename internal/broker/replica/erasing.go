package replica

import (
	"slices"

	"github.com/gregorhq/gregor/internal/broker/eraser"
	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func (m *Manager) newEraser() *eraser.Eraser {
	return eraser.New(eraser.Options{
		Runtime:     m.rt,
		Logger:      m.logger,
		Directories: m.directories,
		Registered:  m.registered.Load,
		Stopped:     m.stopped.Load,
		Replicas: func(visit func(*eraser.Replica)) {
			m.Partitions(func(p *Partition) { visit(p.eraser) })
		},
		Replica: func(id metadata.PartitionID) *eraser.Replica {
			if p := m.TopicByID(id.Topic).Partition(id.Partition); p != nil {
				return p.eraser
			}
			return nil
		},
	})
}

// Purged is eraser.Eraser.Purged.
func (m *Manager) Purged() (number int64, _ error) { return m.eraser.Purged() }

// Eraser returns the state of the partition's erasures.
func (p *Partition) Eraser() *eraser.Replica { return p.eraser }

// AppendTombstone appends a key's tombstone, and returns its offset.
func (p *Partition) AppendTombstone(epoch int32, key []byte) (int64, error) {
	options := record.DefaultBatchOptions()
	if p.Settings().Limits.LogAppendTime {
		options.LogAppendTime = p.manager.Stamp()
	}
	b := record.NewBuilder(options)
	b.Add(p.manager.Stamp(), append([]byte{}, key...), nil)
	next, err := p.appendOwn(epoch, b.Build())
	return next - 1, err
}

// erasedPartition adapts a partition to eraser.Partition.
type erasedPartition struct{ *Partition }

func (p erasedPartition) AsWriter(step func() error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return step()
}

func (p erasedPartition) Progress() eraser.Progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	watermark := p.watermark.Load()
	current := p.manager.registered.Load() && p.state != nil
	inSync := current && slices.Contains(p.state.ISR, p.manager.node)
	return eraser.Progress{HighWatermark: watermark, LeaderEpoch: p.leaderEpoch, Settled: inSync && watermark == p.Log().End()}
}

func (p erasedPartition) ForgetKeys(log *storage.Log, before map[kafka.KeyHash]int64) error {
	p.mu.Lock()
	p.attachIndex()
	x := p.Index()
	if x == nil {
		defer p.mu.Unlock()
		return keys.RemoveFiles(log) // the topic may have had an index
	}
	p.mu.Unlock()
	return x.Forget(before)
}

func (p erasedPartition) Reschedule() {
	if !p.Settings().Limits.Timed {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.schedule()
}
