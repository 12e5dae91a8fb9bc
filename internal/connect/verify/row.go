package verify

import (
	"encoding/binary"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// cell is the hash of a column's value, or one of the constants.
type cell uint64

const (
	unsent     cell = iota // the record has a placeholder, because an update has left the value as it was
	null                   // NULL
	unwritable             // the copy cannot hold the table's value
	unreadable             // the copy has something that is no value
	absent                 // the record is older than the column; a reader takes NULL or the default
	firstHash
)

var seed = maphash.MakeSeed()

func cellOf(text []byte) cell { return max(cell(maphash.Bytes(seed, text)), firstHash) }

// cells is a row. It is nil if there is none, and never empty otherwise.
type cells []cell

// apply returns the row after a change. It reuses the memory of c.
func (c cells) apply(change cells) cells {
	if c == nil || change == nil {
		return slices.Clone(change)
	}
	for i, value := range change {
		if value != unsent {
			c[i] = value
		}
	}
	return c
}

// row is what a record means for a copy.
type row struct {
	key   key
	cells cells // nil for a deletion
}

// origin says where an entry comes from.
type origin byte

const (
	fromTable  origin = iota // a row of a chunk
	fromChange               // a change during the scan
	fromLater                // a change after the scan, while the copies were read
	fromCopy
)

// entry is a version of a row, as a sorter keeps it.
type entry struct {
	origin origin
	// spelling is the hash that chooses a record's partition. It changes with the bytes of the key.
	spelling uint32
	source   uint64 // unless it is from a copy: the hash of the source's own key
	// If it is from a topic, these are the record's.
	partition    int32
	offset, time int64
	cells        cells
}

func (e *entry) append(to []byte) []byte {
	to = binary.LittleEndian.AppendUint32(append(to, byte(e.origin)), e.spelling)
	if e.origin == fromCopy {
		to = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(to, int64(e.partition)), e.offset), e.time)
	} else {
		to = binary.LittleEndian.AppendUint64(to, e.source)
	}
	for _, c := range e.cells {
		to = binary.LittleEndian.AppendUint64(to, uint64(c))
	}
	return to
}

func parseEntry(data []byte) entry {
	e, data := entry{origin: origin(data[0]), spelling: binary.LittleEndian.Uint32(data[1:])}, data[5:]
	number := func() int64 {
		value, size := binary.Varint(data)
		data = data[size:]
		return value
	}
	if e.origin == fromCopy {
		e.partition, e.offset, e.time = int32(number()), number(), number()
	} else {
		e.source, data = binary.LittleEndian.Uint64(data), data[8:]
	}
	if len(data) > 0 {
		e.cells = make(cells, len(data)/8)
	}
	for i := range e.cells {
		e.cells[i] = cell(binary.LittleEndian.Uint64(data[8*i:]))
	}
	return e
}

// keyPartitioner is costly to create. For records with keys, it has no state.
var keyPartitioner = sync.OnceValue(func() kgo.TopicPartitioner { return kgo.StickyKeyPartitioner(nil).ForTopic("") })

// spellingOf returns the hash by which Kafka's clients choose the partition for a key.
func spellingOf(recordKey []byte) uint32 {
	if recordKey == nil {
		return 0
	}
	return uint32(keyPartitioner().Partition(&kgo.Record{Key: recordKey}, 1<<31))
}

// sourceHash returns the hash of the key of a source's record, before any transformation.
func sourceHash(recordKey any) uint64 { return maphash.String(seed, string(keyOf(recordKey))) }

// keySet is a Bloom filter for the results of sourceHash. It may contain keys that were not added.
type keySet [1 << 18]uint64

func (s *keySet) bits(hash uint64) [2]uint64 {
	const size = 64 * uint64(len(s))
	return [2]uint64{hash % size, hash / size % size}
}

func (s *keySet) add(hash uint64) {
	for _, bit := range s.bits(hash) {
		s[bit/64] |= 1 << (bit % 64)
	}
}

func (s *keySet) has(hash uint64) bool {
	for _, bit := range s.bits(hash) {
		if s[bit/64]&(1<<(bit%64)) == 0 {
			return false
		}
	}
	return true
}
