package group

import (
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Offsets in transactions (KIP-98)
//
// A client can commit offsets in the same transaction as the records that it produces. These offsets are written in
// transactional batches. Machine keeps the offsets as pending until the transaction ends. A commit marker turns them
// into committed offsets, and an abort marker removes them. If the group has also committed an offset for the same
// partition outside the transaction, the offset whose record comes later in the log wins.

// topicOffsets contains a group's offsets by topic and partition.
type topicOffsets map[string]map[int32]partitionOffset

// partitionOffset contains the offsets of one group for one partition.
type partitionOffset struct {
	committed *offset // nil for none
	pending   int     // the number of open transactions with an offset for this partition
}

// groupPartition identifies a group's offset for a partition.
type groupPartition struct {
	group string
	kafka.TopicPartition
}

// transaction is an open transaction that contains offsets.
type transaction struct {
	epoch   int16 // the producer epoch in the latest record
	offsets map[groupPartition]*offset
	saved   savedPositions // may be nil
}

func (m *Machine) replayOffset(at int64, place groupPartition, r member.Record) {
	o := readOffset(r.Value)
	if o != nil && m.Group(place.group) == nil {
		m.AddSimple(place.group)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.Value == nil {
		m.removeOffset(place)
		return
	}
	if o == nil {
		return
	}
	o.record = at
	if r.Producer == nil {
		m.setCommitted(place, o)
	} else {
		m.addPending(*r.Producer, place, o)
	}
}

// endTransaction applies a transaction's commit or abort marker.
func (m *Machine) endTransaction(producerID int64, commit bool) {
	t := m.transactions[producerID]
	if t == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for place, o := range t.offsets { // any order
		m.removePending(t, place)
		if old := m.stored(place).committed; commit && (old == nil || old.record < o.record) {
			m.setCommitted(place, o)
		}
	}
	m.endSaved(t, commit)
	delete(m.transactions, producerID)
}

// openTransaction returns the transaction of a producer whose record is being replayed.
func (m *Machine) openTransaction(producer kafka.Producer) *transaction {
	t := m.transactions[producer.ID]
	if t == nil {
		t = &transaction{offsets: map[groupPartition]*offset{}}
		m.transactions[producer.ID] = t
	}
	t.epoch = producer.Epoch
	return t
}

func (m *Machine) addPending(producer kafka.Producer, place groupPartition, o *offset) {
	t := m.openTransaction(producer)
	m.removePending(t, place)
	t.offsets[place] = o
	m.Use(place.size() + o.size())
	stored := m.stored(place)
	stored.pending++
	m.store(place, stored)
}

func (m *Machine) removePending(t *transaction, place groupPartition) {
	o := t.offsets[place]
	if o == nil {
		return
	}
	delete(t.offsets, place)
	m.Use(-place.size() - o.size())
	stored := m.stored(place)
	stored.pending--
	m.store(place, stored)
}

func (m *Machine) setCommitted(place groupPartition, o *offset) {
	stored := m.stored(place)
	m.Use(o.size() - stored.committed.size())
	stored.committed = o
	m.store(place, stored)
}

// removeOffset applies a tombstone. It also removes the group's pending offsets for the partition.
func (m *Machine) removeOffset(place groupPartition) {
	if m.stored(place).pending > 0 {
		for _, t := range m.transactions { // any order
			m.removePending(t, place)
		}
	}
	m.setCommitted(place, nil)
}

func (m *Machine) stored(place groupPartition) partitionOffset {
	return m.offsets[place.group][place.Topic][place.Partition]
}

// store replaces the offsets of a group for a partition. It removes maps that become empty.
func (m *Machine) store(place groupPartition, stored partitionOffset) {
	topics := m.offsets[place.group]
	if stored != (partitionOffset{}) {
		if topics == nil {
			topics = topicOffsets{}
			m.offsets[place.group] = topics
		}
		if topics[place.Topic] == nil {
			topics[place.Topic] = map[int32]partitionOffset{}
		}
		topics[place.Topic][place.Partition] = stored
		return
	}
	delete(topics[place.Topic], place.Partition)
	if len(topics[place.Topic]) == 0 {
		delete(topics, place.Topic)
	}
	if len(topics) == 0 {
		delete(m.offsets, place.group)
	}
}

// offsetBytes is the estimated memory for an offset without its metadata.
const offsetBytes = 150

// size estimates the memory for an offset. It returns 0 if o is nil.
func (o *offset) size() int64 {
	if o == nil {
		return 0
	}
	return offsetBytes + int64(len(o.metadata))
}

// size estimates the memory for the key of a pending offset.
func (p groupPartition) size() int64 { return offsetBytes + int64(len(p.group)+len(p.Topic)) }
