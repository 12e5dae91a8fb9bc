package rows

import (
	"bytes"
	"encoding/binary"
)

const maxDictionaryEntries, maxDictionaryBytes = 4096, 64 << 10

// dictionary holds the distinct values of a chunk's first pages.
type dictionary struct {
	plain   []byte
	count   int
	indexes map[string]int32
}

func (d *dictionary) memory() int {
	const entryMemory = 48
	return 2*cap(d.plain) + entryMemory*len(d.indexes)
}

// index appends the index of each plain value. If that takes more entries than are worthwhile, it reports false. The
// dictionary then serves only the earlier pages.
func (d *dictionary) index(indexes []int32, plain []byte, size, worthwhile int) (_ []int32, ok bool) {
	before := dictionary{plain: d.plain, count: d.count}
	if d.indexes == nil {
		d.indexes = map[string]int32{}
	}
	var previous []byte
	var index int32
	for len(plain) > 0 {
		_, rest := cutPlain(plain, size)
		entry := plain[:len(plain)-len(rest)]
		known := bytes.Equal(entry, previous)
		if !known {
			index, known = d.indexes[string(entry)]
		}
		if !known {
			if d.count >= min(worthwhile, maxDictionaryEntries) || len(d.plain)+len(entry) > maxDictionaryBytes {
				*d = before
				return indexes, false
			}
			index = int32(d.count)
			d.indexes[string(entry)] = index
			d.plain = append(d.plain, entry...)
			d.count++
		}
		indexes = append(indexes, index)
		previous, plain = entry, rest
	}
	return indexes, len(indexes) > 0
}

// cutPlain returns the first of some plain values. If size is 0, each begins with its length.
func cutPlain(plain []byte, size int) (value, rest []byte) {
	if size == 0 {
		size, plain = int(binary.LittleEndian.Uint32(plain)), plain[4:]
	}
	return plain[:size], plain[size:]
}
