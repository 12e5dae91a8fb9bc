package group

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/pattern"
	"github.com/gregorhq/gregor/internal/broker/group/consumer"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/broker/group/share"
	"github.com/gregorhq/gregor/internal/broker/group/streams"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Machine is the state of one partition of __consumer_offsets: its groups and their offsets.
//
// Offsets change only in Replay. The table holds the groups, and each protocol has a machine that changes them.
type Machine struct {
	*member.Table
	consumers *consumer.Machine
	shares    *share.Machine
	streams   *streams.Machine

	config      Config
	retentionMs int64 // of offsets, as of the last check for expired ones
	idle        idleGroups
	replayed    int64 // the offset of the last record that was replayed

	transactions map[int64]*transaction // those with offsets in this partition, by producer id
	// unconfirmed holds each producer's latest TxnOffsetCommit request while that request waits for the transaction
	// coordinator to confirm the transaction.
	unconfirmed map[int64]*kmsg.TxnOffsetCommitRequest

	saved    savedPositions             // of the deleted topics that are in the trash
	releases map[kafka.TopicID]*release // by the topic that is being restored

	// mu guards offsets. All methods that change them run on one loop (see statemachine.Shard), and hold mu for
	// writing. Other goroutines hold mu for reading.
	mu      sync.RWMutex
	offsets map[string]topicOffsets // by group; contains no empty maps
}

type decision = member.Decision

func newMachine(config Config, topics member.Topics, pacer *pattern.Pacer, h member.Host) *Machine {
	m := &Machine{config: config, offsets: map[string]topicOffsets{}, saved: savedPositions{}, idle: idleGroups{since: map[string]int64{}},
		transactions: map[int64]*transaction{}, unconfirmed: map[int64]*kmsg.TxnOffsetCommitRequest{}}
	m.Table = member.NewTable(member.Owner{Host: h, Topics: topics, Clock: config.Clock, Memory: config.Memory,
		HasOffsets: func(id string) bool { return m.offsets[id] != nil },
		AddSimple:  func(id string) { m.consumers.AddSimple(id) },
	})
	m.consumers = consumer.NewMachine(m.Table, config.Consumer, pacer)
	m.shares, m.streams = share.NewMachine(m.Table, config.Share), streams.NewMachine(m.Table, config.Streams)
	return m
}

// Replay applies a record. It ignores unknown and invalid records.
func (m *Machine) Replay(at int64, r member.Record) {
	m.replayed = at
	if r.Marker != nil {
		m.endTransaction(r.Producer.ID, r.Marker.Commit)
		return
	}
	switch member.KeyKind(r.Key) {
	case 0, keyOffset:
		key := kmsg.NewOffsetCommitKey()
		if key.ReadFrom(r.Key) == nil {
			place := groupPartition{key.Group, kafka.TopicPartition{Topic: key.Topic, Partition: key.Partition}}
			m.replayOffset(at, place, r)
		}
	case keySaved:
		m.replaySaved(at, r)
	default:
		m.consumers.Replay(r)
		m.shares.Replay(r)
		m.streams.Replay(r)
	}
}

// Lead starts the timers, and saves the positions that no earlier coordinator has.
func (m *Machine) Lead() {
	m.Table.Lead()
	m.scheduleExpiry()
	if len(m.unsaved().tombstones) > 0 {
		m.Host.After(0, m.savePositions)
	}
}
