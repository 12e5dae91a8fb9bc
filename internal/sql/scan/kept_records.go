package scan

// A cursor can take minutes to read a kept table, which other statements advance meanwhile. A lock would hold them up, and a copy would
// cost as much as a scan. So the records are only appended, and each has a number. A record that replaces another leaves its number at that
// one. A view is then just a count: it has the records below the count that no record below the count has replaced.
//
// When half of the records have been replaced, the table copies the others. The old memory lasts until its last view is released.

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/sql/tables"
)

const (
	successorsPerPage = 1024
	// leastGarbage spares a small table a copy after every few records.
	leastGarbage = 64 << 10
)

// successors has the number of the record that has replaced each of some records, or 0.
type successors [successorsPerPage]atomic.Uint32

// keptRecords has the records of a kept table, by the identities of their keys.
type keptRecords struct {
	shared *Shared
	users  atomic.Int32 // the table and the views
	bytes  atomic.Int64 // that it has taken

	mu         sync.RWMutex // is never held during a wait or a query's work
	byKey      packedMap    // it never replaces, so its chunks only grow
	successors []*successors
	count      uint32
	garbage    int // the bytes of the records that have been replaced
	counted    int // the bytes of all the above
	buffer     []byte

	indexing gate // guards indexes
	indexes  []*columnIndex
}

func newKeptRecords(shared *Shared) *keptRecords {
	k := &keptRecords{shared: shared, indexing: newGate()}
	k.users.Store(1)
	return k
}

func (k *keptRecords) release() {
	if k.users.Add(-1) == 0 {
		k.shared.giveKept(k.bytes.Swap(0))
	}
}

// resize counts what a part of the records needs now. With isCopy, that may exceed the tables' share, since the original is about to go.
func (k *keptRecords) resize(counted *int, bytes int, isCopy bool) error {
	grown := int64(bytes - *counted)
	if grown <= 0 {
		return nil
	}
	if !k.shared.takeKept(grown, isCopy) {
		return errNotKept
	}
	k.bytes.Add(grown)
	*counted = bytes
	return nil
}

// The flags of a packed record, below its partition.
const (
	hasValueFlag = 1 << iota
	hasTypesFlag
	hasOwnKeyFlag  // the key differs from its identity
	recordFlagBits = iota
)

// appendRecord packs all of a record but its headers.
func appendRecord(b, identity []byte, r *tables.Record) []byte {
	head := uint64(r.Partition) << recordFlagBits
	if r.Value != nil {
		head |= hasValueFlag
	}
	if r.Types != nil {
		head |= hasTypesFlag
	}
	if string(r.Key) != string(identity) {
		head |= hasOwnKeyFlag
	}
	b = binary.LittleEndian.AppendUint64(b, uint64(r.Timestamp))
	b = binary.AppendUvarint(binary.AppendUvarint(b, head), uint64(r.Offset))
	if head&hasOwnKeyFlag != 0 {
		b = appendText(b, r.Key)
	}
	if head&hasTypesFlag != 0 {
		b = appendText(b, r.Types)
	}
	return append(b, r.Value...)
}

// An entry's value is the record's number, and then the packed record.
const numberSize = 4

func numberOf(value []byte) uint32 { return binary.LittleEndian.Uint32(value) }

// unpackRecord sets a record, whose texts then lie in the entry.
func unpackRecord(identity, value []byte, r *tables.Record) {
	const timestampSize = 8
	r.Timestamp = int64(binary.LittleEndian.Uint64(value[numberSize:]))
	head, rest := cutNumber(value[numberSize+timestampSize:])
	offset, rest := cutNumber(rest)
	r.Partition, r.Offset = int32(head>>recordFlagBits), int64(offset)
	r.Key, r.Types, r.Value = identity, nil, nil
	if head&hasOwnKeyFlag != 0 {
		r.Key, rest = cutText(rest)
	}
	if head&hasTypesFlag != 0 {
		r.Types, rest = cutText(rest)
	}
	if head&hasValueFlag != 0 {
		r.Value = rest
	}
}

// put makes a record the last of its key. It gives errNotKept if the key has had another partition or encoding.
func (k *keptRecords) put(identity []byte, r *tables.Record) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if at := k.byKey.list(identity); at != 0 {
		var former tables.Record
		e := readEntry(k.byKey.from(at))
		unpackRecord(e.key, e.value, &former)
		if former.Partition != r.Partition || string(former.Key) != string(r.Key) {
			return errNotKept
		}
		number := numberOf(e.value)
		k.successors[number/successorsPerPage][number%successorsPerPage].Store(k.count)
		k.garbage += e.size
	}
	k.add(identity, r)
	return nil
}

// add requires k.mu, unless the records have no other user.
func (k *keptRecords) add(identity []byte, r *tables.Record) {
	if k.count%successorsPerPage == 0 {
		k.successors = append(k.successors, new(successors))
	}
	k.buffer = appendRecord(binary.LittleEndian.AppendUint32(k.buffer[:0], k.count), identity, r)
	k.byKey.add(identity, k.buffer)
	k.count++
}

func (k *keptRecords) size() int {
	return k.byKey.size() + cap(k.buffer) + cap(k.byKey.buffer) + len(k.successors)*successorsPerPage*numberSize
}

// settle counts the memory of the records that have been put. It returns them or a smaller copy, which then has taken their place.
// Nobody else may put records meanwhile.
func (k *keptRecords) settle() (*keptRecords, error) {
	err := k.resize(&k.counted, k.size(), false)
	isWasteful := k.garbage > max(k.byKey.bytes/2, leastGarbage)
	if mayFitAsCopy := err != nil && k.garbage > k.byKey.bytes/8; !isWasteful && !mayFitAsCopy {
		return k, err
	}
	smaller, all := newKeptRecords(k.shared), k.view()
	defer all.release()
	var r tables.Record
	err = all.each(0, len(all.full)+1, func(identity, value []byte) error {
		unpackRecord(identity, value, &r)
		smaller.add(identity, &r)
		return smaller.resize(&smaller.counted, smaller.size(), true)
	})
	if err != nil {
		smaller.release()
		return k, err
	}
	k.release()
	return smaller, nil
}

// keptView is the records as they were at one moment. It never changes.
type keptView struct {
	of         *keptRecords
	count      uint32
	full       [][]byte // the chunks but the last
	last       []byte
	successors []*successors
}

// view returns one that the caller must release.
func (k *keptRecords) view() *keptView {
	k.mu.RLock()
	defer k.mu.RUnlock()
	k.users.Add(1)
	v := &keptView{of: k, count: k.count, successors: k.successors}
	if chunks := k.byKey.chunks; len(chunks) > 0 {
		v.full, v.last = slices.Clip(chunks[:len(chunks)-1]), chunks[len(chunks)-1]
	}
	return v
}

func (v *keptView) release() { v.of.release() }

func (v *keptView) chunk(i int) []byte {
	if i < len(v.full) {
		return v.full[i]
	}
	return v.last
}

// each visits the last record of each key in some chunks, as an entry's key and value.
func (v *keptView) each(first, end int, visit func(identity, value []byte) error) error {
	for i := first; i < end; i++ {
		for chunk := v.chunk(i); len(chunk) > 0; {
			identity, rest := cutText(chunk)
			_, rest = cutNumber(rest)
			value, rest := cutText(rest)
			chunk = rest
			number := numberOf(value)
			if successor := v.successors[number/successorsPerPage][number%successorsPerPage].Load(); successor != 0 && successor < v.count {
				continue
			}
			if err := visit(identity, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// find returns the value of the entry with a key's last record, or nil.
func (v *keptView) find(identity []byte) []byte {
	v.of.mu.RLock()
	defer v.of.mu.RUnlock()
	for value := range v.of.byKey.values(v.of.byKey.list(identity)) {
		if numberOf(value) < v.count {
			return value
		}
	}
	return nil
}
