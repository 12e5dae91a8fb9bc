package replica

import (
	"github.com/gregorhq/gregor/internal/broker/indexer"
	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// KeyIndexes is indexer.Indexer.Status.
func (m *Manager) KeyIndexes() (indexer.Stats, []string) { return m.indexer.Status() }

// Index returns the partition's key index, or nil.
func (p *Partition) Index() *keys.Index { return p.indexer.Index() }

// attachIndex opens or closes the index after a change of the log or the settings. The partition's lock is held.
func (p *Partition) attachIndex() {
	log := p.log.Load()
	if p.role == roleDeleted {
		log = nil
	}
	p.indexer.Attach(log, p.Settings().Limits.Keyed)
}

// indexedPartition adapts a partition to indexer.Partition.
type indexedPartition struct{ *Partition }

func (p indexedPartition) Reattach() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.attachIndex()
}

func (p indexedPartition) Leads() bool { return p.State().Leading }

func (p indexedPartition) TierEnd() int64 {
	list, _ := p.Tier()
	return list.End
}

func (p indexedPartition) ReadStored(from int64, maxBytes int, limit int64) ([]record.Batch, error) {
	batches, _, err := p.readBatches(p.readTiers, from, maxBytes, limit, false)
	return batches, err
}

func (p indexedPartition) Place() (number int32, of int) {
	if topic := p.manager.Image().TopicByID(p.TopicID); topic != nil {
		of = len(topic.Partitions)
	}
	return p.TopicPartition.Partition, of
}

func (p indexedPartition) NoteOpaque(offset int64) { p.eraser.NoteOpaque(offset) }
