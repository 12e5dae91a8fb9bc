package record

import "encoding/binary"

// Marker is the record of a control batch that ends a transaction (KIP-98). Integers are big-endian:
//
//	key    version int16 0, type int16: 0 for an abort, 1 for a commit
//	value  version int16 0, coordinatorEpoch int32
type Marker struct {
	Commit bool
	// CoordinatorEpoch is the leader epoch of the transaction coordinator that wrote the marker.
	CoordinatorEpoch int32
}

const (
	markerAbort  = 0
	markerCommit = 1
)

// NewMarkerBatch returns a control batch that contains the marker. The producer in the options identifies the
// transaction.
func NewMarkerBatch(options BatchOptions, m Marker, timestamp int64) Batch {
	options.Transactional, options.Control, options.Sequence = true, true, NoSequence
	key, value := make([]byte, 4), make([]byte, 6)
	if m.Commit {
		binary.BigEndian.PutUint16(key[2:], markerCommit)
	}
	binary.BigEndian.PutUint32(value[2:], uint32(m.CoordinatorEpoch))
	b := NewBuilder(options)
	b.Add(timestamp, key, value)
	return b.Build()
}

// Marker returns the marker in a control batch. ok is false if the batch has none. Not every control batch is a marker:
// there are other types, which clients ignore.
func (b Batch) Marker() (m Marker, ok bool) {
	if !b.Control() || b.Codec() != Uncompressed || b.Size() > int64(len(b)) {
		return Marker{}, false
	}
	_ = b.Records(Decompression{}, func(r Record) error {
		if len(r.Key) < 4 || len(r.Value) < 6 {
			return nil
		}
		kind := binary.BigEndian.Uint16(r.Key[2:])
		m = Marker{Commit: kind == markerCommit, CoordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:]))}
		ok = kind == markerAbort || kind == markerCommit
		return nil
	})
	return m, ok
}
