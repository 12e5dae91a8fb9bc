// Package streamcommit reads and writes what a stream application commits with its offsets. That includes how far the application
// may trim its own topics, which those who copy them have to know.
package streamcommit

import (
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"
)

var be = binary.BigEndian

// Metadata is committed with an offset (Java's TopicPartitionMetadata), so that the next owner of the task knows
// how far time has advanced. It contains the partition time (the highest timestamp of the partition so far) and, for
// each window store, the time up to which results of closed windows have been emitted.
type Metadata struct {
	Time    int64
	Emitted map[string]int64
}

// Encode encodes the metadata in Java's format, in base64. The number after each field is its size in bytes:
//
//	version, 1 | partition time, 8 | count, 4 | (length, 4 | store ... | time, 8) for each store
//
// The version is always 2. If there are no stores, the count is omitted.
func (p Metadata) Encode() string {
	b := be.AppendUint64([]byte{2}, uint64(p.Time))
	if len(p.Emitted) > 0 {
		b = be.AppendUint32(b, uint32(len(p.Emitted)))
		for _, store := range slices.Sorted(maps.Keys(p.Emitted)) {
			b = append(be.AppendUint32(b, uint32(len(store))), store...)
			b = be.AppendUint64(b, uint64(p.Emitted[store]))
		}
	}
	return base64.StdEncoding.EncodeToString(b)
}

// Parse decodes the metadata. ok is false if the format is not recognized.
func Parse(metadata string) (p Metadata, ok bool) {
	b, err := base64.StdEncoding.DecodeString(metadata)
	if err != nil || len(b) < 9 || b[0] != 1 && b[0] != 2 {
		return p, false
	}
	version, rest := b[0], b[9:]
	p.Time = int64(be.Uint64(b[1:]))
	if version == 1 || len(rest) == 0 {
		return p, true
	}
	if len(rest) < 4 {
		return p, false
	}
	p.Emitted = map[string]int64{}
	count, rest := int32(be.Uint32(rest)), rest[4:]
	for range count {
		if len(rest) < 12 || uint64(be.Uint32(rest)) > uint64(len(rest)-12) {
			return p, false
		}
		end := 4 + int(be.Uint32(rest))
		p.Emitted[string(rest[4:end])] = int64(be.Uint64(rest[end:]))
		rest = rest[end+8:]
	}
	return p, true
}
