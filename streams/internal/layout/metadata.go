package layout

import (
	"encoding/base64"
	"maps"
	"slices"
)

// OffsetMetadata is committed with an offset (Java's TopicPartitionMetadata), so that the next owner of the task knows
// how far time has advanced. It contains the partition time (the highest timestamp of the partition so far) and, for
// each window store, the time up to which results of closed windows have been emitted.
type OffsetMetadata struct {
	Time    int64
	Emitted map[string]int64
}

// Encode encodes the metadata in Java's format, in base64. The number after each field is its size in bytes:
//
//	version, 1 | partition time, 8 | count, 4 | (length, 4 | store ... | time, 8) for each store
//
// The version is always 2. If there are no stores, the count is omitted.
func (p OffsetMetadata) Encode() string {
	b := be.AppendUint64([]byte{2}, uint64(p.Time))
	if len(p.Emitted) > 0 {
		b = be.AppendUint32(b, uint32(len(p.Emitted)))
		for _, store := range slices.Sorted(maps.Keys(p.Emitted)) {
			b = appendSized(b, []byte(store))
			b = be.AppendUint64(b, uint64(p.Emitted[store]))
		}
	}
	return base64.StdEncoding.EncodeToString(b)
}

// ParseOffsetMetadata decodes the metadata. ok is false if the format is not recognized.
func ParseOffsetMetadata(metadata string) (p OffsetMetadata, ok bool) {
	b, err := base64.StdEncoding.DecodeString(metadata)
	if err != nil || len(b) < 9 || b[0] != 1 && b[0] != 2 {
		return p, false
	}
	r := reader{b: b[1:]}
	p.Time = r.int64()
	if b[0] == 1 || len(r.b) == 0 {
		return p, true
	}
	p.Emitted = map[string]int64{}
	for n := r.int32(); n > 0 && r.err == nil; n-- {
		store := string(r.sized(nil))
		p.Emitted[store] = r.int64()
	}
	return p, r.err == nil
}
