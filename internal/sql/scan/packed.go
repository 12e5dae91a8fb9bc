package scan

// A Go map spends about a hundred bytes and several allocations on each entry, which the garbage collector then has to trace. So what a
// query keeps for each of millions of keys lies in chunks of bytes, behind an index of numbers.

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"iter"
)

// place is where something lies in an arena: the number of its chunk from 1, and its offset there. It is never 0.
type place uint64

const offsetBits, placeBits = 16, 40

// arena keeps texts in the order in which they came. The zero value is empty.
type arena struct {
	chunks [][]byte
	bytes  int // their capacities
}

func (a *arena) add(text []byte) place {
	const leastChunk, mostChunk = 128, 16 << 10
	last := len(a.chunks) - 1
	if last < 0 || cap(a.chunks[last])-len(a.chunks[last]) < len(text) {
		size := max(min(a.bytes/4, mostChunk), leastChunk, len(text))
		a.chunks, a.bytes, last = append(a.chunks, make([]byte, 0, size)), a.bytes+size, last+1
	}
	at := place(last+1)<<offsetBits | place(len(a.chunks[last]))
	a.chunks[last] = append(a.chunks[last], text...)
	return at
}

// from returns the rest of a chunk.
func (a *arena) from(at place) []byte { return a.chunks[at>>offsetBits-1][at&(1<<offsetBits-1):] }

func appendText(b, text []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

func cutText(b []byte) (text, rest []byte) {
	length, rest := cutNumber(b)
	return rest[:length:length], rest[length:]
}

func cutNumber(b []byte) (n uint64, rest []byte) {
	if b[0] < 0x80 {
		return uint64(b[0]), b[1:]
	}
	n, size := binary.Uvarint(b)
	return n, b[size:]
}

var keySeed = maphash.MakeSeed()

// packedMap gives each key a list of values. Those that it returns are valid until its next change. The zero value is empty.
type packedMap struct {
	arena
	// slots has the place of each key's newest entry, below some bits of the key's hash. Those bits also choose the slot.
	slots   []uint64
	keys    int
	garbage int // the bytes of entries that have been replaced
	buffer  []byte
}

// packedEntry is a value in the arena.
type packedEntry struct {
	key, value []byte
	older      place // 0 for a key's first value
	size       int
}

func readEntry(b []byte) (e packedEntry) {
	key, rest := cutText(b)
	older, rest := cutNumber(rest)
	value, rest := cutText(rest)
	return packedEntry{key, value, place(older), len(b) - len(rest)}
}

func placeOf(slot uint64) place { return place(slot & (1<<placeBits - 1)) }

func (m *packedMap) size() int { return m.bytes + 8*len(m.slots) }

// home returns the first slot to try for the bits of a hash.
func (m *packedMap) home(tag uint64) int { return int(tag * uint64(len(m.slots)) >> (64 - placeBits)) }

// find returns the slot of a key, or the free one that it would get. There must be slots.
func (m *packedMap) find(key []byte) (slot *uint64, tag uint64) {
	tag = maphash.Bytes(keySeed, key) & (1<<(64-placeBits) - 1)
	for i := m.home(tag); ; i = (i + 1) & (len(m.slots) - 1) {
		if slot = &m.slots[i]; *slot == 0 {
			return slot, tag
		} else if *slot>>placeBits != tag {
			continue
		}
		if other, _ := cutText(m.from(placeOf(*slot))); bytes.Equal(key, other) {
			return slot, tag
		}
	}
}

// list returns where the values of a key begin, or 0.
func (m *packedMap) list(key []byte) place {
	if m.keys == 0 {
		return 0
	}
	slot, _ := m.find(key)
	return placeOf(*slot)
}

// values returns those of a list, the newest first.
func (m *packedMap) values(newest place) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for at := newest; at != 0; {
			e := readEntry(m.from(at))
			if at = e.older; !yield(e.value) {
				return
			}
		}
	}
}

// lists returns where the values of each key begin, in any order.
func (m *packedMap) lists() iter.Seq[place] {
	return func(yield func(place) bool) {
		for _, slot := range m.slots {
			if slot != 0 && !yield(placeOf(slot)) {
				return
			}
		}
	}
}

// add gives a key one more value.
func (m *packedMap) add(key, value []byte) {
	m.makeRoom()
	slot, tag := m.find(key)
	if *slot == 0 {
		m.keys++
	}
	*slot = tag<<placeBits | uint64(m.addEntry(key, value, placeOf(*slot)))
}

func (m *packedMap) addEntry(key, value []byte, older place) place {
	m.buffer = appendText(binary.AppendUvarint(appendText(m.buffer[:0], key), uint64(older)), value)
	return m.arena.add(m.buffer)
}

// replace makes a value the only one of a key that has some.
func (m *packedMap) replace(key, value []byte) {
	slot, tag := m.find(key)
	if e := readEntry(m.from(placeOf(*slot))); e.older == 0 && len(e.value) == len(value) {
		copy(e.value, value)
		return
	}
	for at := placeOf(*slot); at != 0; {
		e := readEntry(m.from(at))
		m.garbage, at = m.garbage+e.size, e.older
	}
	if *slot = tag<<placeBits | uint64(m.addEntry(key, value, 0)); 3*m.garbage > m.size() {
		m.compact()
	}
}

func (m *packedMap) makeRoom() {
	const leastSlots = 8
	if 4*m.keys < 3*len(m.slots) {
		return
	}
	former := m.slots
	m.slots = make([]uint64, max(2*len(former), leastSlots))
	for _, slot := range former {
		if slot == 0 {
			continue
		}
		i := m.home(slot >> placeBits)
		for m.slots[i] != 0 {
			i = (i + 1) & (len(m.slots) - 1)
		}
		m.slots[i] = slot
	}
}

// compact copies the entries that have not been replaced.
func (m *packedMap) compact() {
	former := m.arena
	m.arena, m.garbage = arena{}, 0
	var list []packedEntry
	for i, slot := range m.slots {
		list = list[:0]
		for at := placeOf(slot); at != 0; at = list[len(list)-1].older {
			list = append(list, readEntry(former.from(at)))
		}
		var newest place
		for j := len(list) - 1; j >= 0; j-- {
			newest = m.addEntry(list[j].key, list[j].value, newest)
		}
		m.slots[i] = slot>>placeBits<<placeBits | uint64(newest)
	}
}

// numbering gives keys the numbers from 0, in the order in which they come.
type numbering struct{ packedMap }

func (n *numbering) lookUp(key []byte) (number int, exists bool) {
	at := n.list(key)
	if at == 0 {
		return 0, false
	}
	stored, _ := cutNumber(readEntry(n.from(at)).value)
	return int(stored), true
}

func (n *numbering) number(key []byte) (number int, isNew bool) {
	number, exists := n.lookUp(key)
	if !exists {
		var buffer [binary.MaxVarintLen64]byte
		number = n.keys
		n.add(key, binary.AppendUvarint(buffer[:0], uint64(number)))
	}
	return number, !exists
}

// drain returns the keys in their order, and releases their memory as it goes. They stay valid.
func (n *numbering) drain() iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		n.slots, n.keys = nil, 0
		for number := 0; len(n.chunks) > 0; {
			chunk := n.chunks[0]
			n.chunks[0] = nil
			n.chunks, n.bytes = n.chunks[1:], n.bytes-cap(chunk)
			for ; len(chunk) > 0; number++ {
				e := readEntry(chunk)
				if chunk = chunk[e.size:]; !yield(number, e.key) {
					return
				}
			}
		}
	}
}
