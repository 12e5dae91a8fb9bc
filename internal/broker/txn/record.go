package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Record is a record of __transaction_state, as described in docs/internals/formats/transactions.md: the state of a transactional
// id, or nil if the id has expired.
type Record struct {
	id    string
	state *transaction
}

const (
	keyVersion   = 0
	valueVersion = 1 // version 0 has no tagged fields
)

// codec encodes and decodes batches of records.
type codec struct{}

func (codec) Encode(records []Record, now int64) ([]byte, error) {
	builder := record.NewBuilder(record.DefaultBatchOptions())
	for _, r := range records {
		key := kmsg.TxnMetadataKey{Version: keyVersion, TransactionalID: r.id}
		builder.Add(now, key.AppendTo(nil), encodeValue(r.state))
	}
	return builder.Build(), nil
}

// largestBatch limits the size of a decompressed batch.
const largestBatch = 1 << 30

// Decode skips invalid records and records of unknown types.
func (codec) Decode(_ int64, batch []byte, visit func(int64, Record)) error {
	b, _, err := record.Next(batch)
	if err != nil {
		return err
	}
	if b.Control() {
		return nil
	}
	return b.Records(record.Decompression{MaxBytes: largestBatch}, func(r record.Record) error {
		key := kmsg.NewTxnMetadataKey()
		if key.ReadFrom(r.Key) != nil || key.Version != keyVersion {
			return nil
		}
		if state, ok := decodeValue(r.Value); ok {
			visit(r.Offset, Record{key.TransactionalID, state})
		}
		return nil
	})
}

func encodeValue(t *transaction) []byte {
	if t == nil {
		return nil
	}
	v := kmsg.NewTxnMetadataValue()
	v.Version = valueVersion
	v.ProducerID, v.ProducerEpoch = t.producer.ID, t.producer.Epoch
	v.TimeoutMillis, v.State = t.timeout, kmsg.TransactionState(t.state)
	v.LastUpdateTimestamp, v.StartTimestamp = t.updated, t.started
	v.PreviousProducerID, v.NextProducerID, v.ClientTransactionVersion = t.previousID, t.nextID, t.version
	if t.state != empty {
		v.Topics = []kmsg.TxnMetadataValueTopic{} // as in Kafka, the list is null only if the state is Empty
	}
	byTopic(t.partitions, func(name string, partitions []int32) {
		v.Topics = append(v.Topics, kmsg.TxnMetadataValueTopic{Topic: name, Partitions: partitions})
	})
	return v.AppendTo(nil)
}

// byTopic calls visit once for each topic, with that topic's partition numbers. The list must be sorted.
func byTopic(sorted []kafka.TopicPartition, visit func(topic string, partitions []int32)) {
	for len(sorted) > 0 {
		topic, partitions := sorted[0].Topic, []int32(nil)
		for len(sorted) > 0 && sorted[0].Topic == topic {
			partitions = append(partitions, sorted[0].Partition)
			sorted = sorted[1:]
		}
		visit(topic, partitions)
	}
}

// decodeValue returns nil for a tombstone. ok is false if the value is invalid.
func decodeValue(p []byte) (t *transaction, ok bool) {
	if p == nil {
		return nil, true
	}
	v := kmsg.NewTxnMetadataValue()
	if v.ReadFrom(p) != nil || v.State < 0 || state(v.State) > completeAbort {
		return nil, false
	}
	t = &transaction{
		state: state(v.State), producer: kafka.Producer{ID: v.ProducerID, Epoch: v.ProducerEpoch},
		timeout: v.TimeoutMillis, version: v.ClientTransactionVersion, started: v.StartTimestamp, updated: v.LastUpdateTimestamp,
		previousID: v.PreviousProducerID, nextID: v.NextProducerID, lastEpoch: -1,
	}
	for _, topic := range v.Topics {
		for _, number := range topic.Partitions {
			t.partitions = append(t.partitions, kafka.TopicPartition{Topic: topic.Topic, Partition: number})
		}
	}
	slices.SortFunc(t.partitions, kafka.TopicPartition.Compare)
	return t, true
}
