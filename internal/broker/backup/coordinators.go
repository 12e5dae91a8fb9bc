package backup

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// coordinators collects what the logs of the transaction and group coordinators say about one topic.
type coordinators struct {
	topic    string
	prepared map[string]int64 // the producers of the commits that may lack markers, by transactional id
	offsets  map[string]map[int32]kmsg.OffsetCommitValue
	written  map[kmsg.OffsetCommitKey]int64 // the position of each offset's record
	pending  map[transactionIn][]offsetRecord
}

type transactionIn struct {
	partition int32
	producer  int64
}

type offsetRecord struct {
	position int64
	key      kmsg.OffsetCommitKey
	value    *kmsg.OffsetCommitValue // nil for a tombstone
}

func newCoordinators(topic string) *coordinators {
	return &coordinators{topic, map[string]int64{}, map[string]map[int32]kmsg.OffsetCommitValue{}, map[kmsg.OffsetCommitKey]int64{}, map[transactionIn][]offsetRecord{}}
}

func (c *coordinators) replay(topic string, partition int32, b record.Batch) error {
	t := transactionIn{partition, b.Producer().ID}
	if marker, _ := b.Marker(); b.Control() {
		c.end(t, marker.Commit)
		return nil
	}
	err := b.Records(record.Decompression{MaxBytes: 1 << 30}, func(r record.Record) error {
		if topic == kafka.TransactionStateTopic {
			c.replayTransaction(r)
			return nil
		}
		o := offsetRecord{position: r.Offset, value: new(kmsg.OffsetCommitValue)}
		if len(r.Key) < 2 || binary.BigEndian.Uint16(r.Key) > 1 || o.key.ReadFrom(r.Key) != nil || o.key.Topic != c.topic {
			return nil
		}
		if o.value.ReadFrom(r.Value) != nil {
			o.value = nil
		}
		c.pending[t] = append(c.pending[t], o)
		return nil
	})
	if !b.Transactional() {
		c.end(t, true)
	}
	return err
}

func (c *coordinators) replayTransaction(r record.Record) {
	var key kmsg.TxnMetadataKey
	var value kmsg.TxnMetadataValue
	if key.ReadFrom(r.Key) == nil && value.ReadFrom(r.Value) == nil && value.State == kmsg.TransactionStatePrepareCommit {
		c.prepared[key.TransactionalID] = value.ProducerID
	} else {
		delete(c.prepared, key.TransactionalID)
	}
}

func (c *coordinators) end(t transactionIn, commit bool) {
	for _, o := range c.pending[t] {
		if !commit || o.position < c.written[o.key] {
			continue
		}
		if c.written[o.key] = o.position; c.offsets[o.key.Group] == nil {
			c.offsets[o.key.Group] = map[int32]kmsg.OffsetCommitValue{}
		}
		if delete(c.offsets[o.key.Group], o.key.Partition); o.value != nil {
			c.offsets[o.key.Group][o.key.Partition] = *o.value
		}
	}
	delete(c.pending, t)
}

// finish ends the open transactions, and returns the producers of those that are committed.
func (c *coordinators) finish() map[int64]bool {
	committed := map[int64]bool{}
	for _, producer := range c.prepared { // any order
		committed[producer] = true
	}
	for t := range c.pending { // any order
		c.end(t, committed[t.producer])
	}
	return committed
}
