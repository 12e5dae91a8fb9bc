package sharestate

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Record is a record of __share_group_state, as described in docs/internals/formats/shares.md.
type Record struct {
	partition kafka.SharePartition
	kind      recordKind
	State           // an update has no StateEpoch, and contains only the batches that have changed
	snapshot  int32 // the snapshot epoch: counts the snapshots of the share partition
	// created and written are the times of the first snapshot and of this one, in Unix milliseconds.
	created, written int64
}

type recordKind int8

const (
	snapshotRecord  recordKind = 0 // also the version of the key
	updateRecord    recordKind = 1 // also the version of the key
	tombstoneRecord recordKind = 2 // a snapshot key without a value
)

func (r *Record) key() []byte {
	version := int16(snapshotRecord)
	if r.kind == updateRecord {
		version = int16(updateRecord)
	}
	key := kbin.AppendInt16(make([]byte, 0, 24+len(r.partition.Group)), version)
	key = kbin.AppendUuid(kbin.AppendString(key, r.partition.Group), r.partition.Topic)
	return kbin.AppendInt32(key, r.partition.Partition)
}

func (r *Record) value() []byte {
	if r.kind == tombstoneRecord {
		return nil
	}
	v := kbin.AppendInt32(make([]byte, 2, 52+20*len(r.Batches)), r.snapshot)
	if r.kind == snapshotRecord {
		v = kbin.AppendInt32(v, r.StateEpoch)
	}
	v = kbin.AppendInt64(kbin.AppendInt32(v, r.LeaderEpoch), r.Start)
	if r.kind == snapshotRecord {
		v = kbin.AppendInt64(kbin.AppendInt64(v, r.created), r.written)
	}
	v = kbin.AppendCompactArrayLen(v, len(r.Batches))
	for _, b := range r.Batches {
		v = kbin.AppendInt64(kbin.AppendInt64(v, b.First), b.Last)
		v = append(kbin.AppendInt16(kbin.AppendInt8(v, int8(b.State)), b.Count), 0)
	}
	if r.Complete == -1 {
		return append(v, 0)
	}
	return kbin.AppendInt32(append(v, 1, 0, 4), r.Complete) // one tagged field: tag 0, four bytes
}

// readRecord decodes a record. ok is false if the record is invalid or has an unknown type.
func readRecord(key, value []byte) (r Record, ok bool) {
	k, v := &kbin.Reader{Src: key}, &kbin.Reader{Src: value}
	version := k.Int16()
	r.kind, r.partition = recordKind(version),
		kafka.SharePartition{Group: k.String(), Topic: k.Uuid(), Partition: k.Int32()}
	switch {
	case !k.Ok() || version != int16(snapshotRecord) && version != int16(updateRecord):
		return r, false
	case value == nil:
		r.kind = tombstoneRecord
		return r, true
	case v.Int16() != 0:
		return r, false
	}
	if r.snapshot = v.Int32(); r.kind == snapshotRecord {
		r.StateEpoch = v.Int32()
	}
	if r.LeaderEpoch, r.Start = v.Int32(), v.Int64(); r.kind == snapshotRecord {
		r.created, r.written = v.Int64(), v.Int64()
	}
	for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
		r.Batches = append(r.Batches, Batch{v.Int64(), v.Int64(), Delivery(v.Int8()), v.Int16()})
		readTag(v)
	}
	r.Complete = -1
	if field := readTag(v); len(field) == 4 {
		r.Complete = (&kbin.Reader{Src: field}).Int32()
	}
	return r, v.Ok() && r.Start < MaxOffset && !slices.ContainsFunc(r.Batches, Batch.invalid)
}

// readTag reads the tagged fields at the end of a struct, and returns the content of tag 0.
func readTag(r *kbin.Reader) (field []byte) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		if tag, content := r.Uvarint(), r.Span(int(r.Uvarint())); tag == 0 {
			field = content
		}
	}
	return field
}

// codec encodes and decodes batches of records.
type codec struct{}

func (codec) Encode(records []Record, now int64) ([]byte, error) {
	builder := record.NewBuilder(record.DefaultBatchOptions())
	for i := range records {
		builder.Add(now, records[i].key(), records[i].value())
	}
	return builder.Build(), nil
}

// largestBatch limits the size of a decompressed batch.
const largestBatch = 1 << 30

func (codec) Decode(offset int64, batch []byte, visit func(int64, Record)) error {
	b, _, err := record.Next(batch)
	if err != nil || b.Control() {
		return err
	}
	return b.Records(record.Decompression{MaxBytes: largestBatch}, func(raw record.Record) error {
		if r, ok := readRecord(raw.Key, raw.Value); ok {
			visit(offset+raw.Offset-b.BaseOffset(), r)
		}
		return nil
	})
}
