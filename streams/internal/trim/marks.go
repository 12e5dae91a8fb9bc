// Package trim keeps the books for a changelog that its task trims: up to which offset all rows have expired, and the proof that no
// live row was deleted. It reads and deletes no records. The file app_trim.go of package streams explains why tasks trim.
package trim

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/gregorhq/gregor/streams/internal/store"
)

const (
	// marksPerRetention limits the expired rows in a changelog to about this fraction of its store's retention.
	marksPerRetention = 8
	maxMarks          = marksPerRetention + 4
	// NoWitness stands for a witness that is not known.
	NoWitness = -1
)

// Marks summarizes a changelog: it says up to which offset all rows have expired, for any time. It sees each record that
// the task restores or writes, in the order of the log.
type Marks struct {
	retention int64
	floor     int64 // the store needs no record before this offset
	newest    int64 // no row so far has a later time
	stale     int64 // the records since the floor last moved whose rows were a whole retention behind the newest
	marks     []trimMark
}

type trimMark struct {
	offset int64
	before int64 // no row before the offset has a later time

	// A witness is a key whose last record is at or after the offset, and has a value. See proof.go.
	witness     int64 // the hash of the key, or NoWitness
	witnessTime int64
	isUpdated   bool // a key that keeps changing proves little about the older records, so another one replaces it
}

var keyHashTable = crc32.MakeTable(crc32.Castagnoli)

// HashOfKey returns what stands for a key as a witness.
func HashOfKey(key []byte) int64 { return int64(crc32.Checksum(key, keyHashTable)) }

// NewMarks returns the marks of an empty changelog, whose store has a retention in milliseconds.
func NewMarks(retention int64) Marks { return Marks{retention: retention, newest: -1} }

// Floor returns the offset before which the store needs no record.
func (m *Marks) Floor() int64 { return m.floor }

// Stale returns how many records since the floor last moved had rows that were a whole retention behind the newest.
func (m *Marks) Stale() int64 { return m.stale }

// NoteUnseen is called if the changelog has records that the marks have not seen, with rows up to a time.
func (m *Marks) NoteUnseen(newest int64) {
	m.newest = max(m.newest, newest)
	m.DropWitnesses()
}

// Note adds a record, whose row has the given time.
func (m *Marks) Note(offset, time int64, key []byte, hasValue bool) {
	if len(m.marks) == 0 || time > m.newest && m.newest-m.marks[len(m.marks)-1].before > m.retention/marksPerRetention {
		m.add(offset)
	}
	m.newest = max(m.newest, time)
	if time < m.newest-m.retention {
		m.stale++
	}
	for i := range m.marks {
		mark := &m.marks[i]
		isWitness := mark.witnessTime == time && mark.witness == HashOfKey(key)
		isVacant := mark.witness == NoWitness || mark.isUpdated
		switch {
		case isWitness && hasValue:
			mark.isUpdated = true
		case isWitness:
			mark.witness = NoWitness
		case isVacant && hasValue && time > mark.before:
			mark.witness, mark.witnessTime, mark.isUpdated = HashOfKey(key), time, false
		}
	}
}

// add makes room behind the mark that expires next. That one has to stay, or the floor might never move.
func (m *Marks) add(offset int64) {
	if len(m.marks) == maxMarks {
		m.marks = slices.Delete(m.marks, 2, 3)
	}
	m.marks = append(m.marks, trimMark{offset: offset, before: m.newest, witness: NoWitness})
}

// Expire moves the floor past the rows before a time.
func (m *Marks) Expire(before int64) {
	for len(m.marks) > 1 && m.marks[1].before < before {
		m.marks = slices.Delete(m.marks, 0, 1)
	}
	if len(m.marks) > 0 && m.marks[0].before < before {
		m.RaiseFloor(m.marks[0].offset)
	}
}

// RaiseFloor notes that the store needs no record before an offset.
func (m *Marks) RaiseFloor(to int64) {
	if to > m.floor {
		m.floor, m.stale = to, 0
	}
}

// Witness returns the earliest witness whose row is not before a time, or NoWitness.
func (m *Marks) Witness(from int64) int64 {
	for _, mark := range m.marks {
		if mark.witness != NoWitness && mark.witnessTime >= from {
			return mark.witness
		}
	}
	return NoWitness
}

// DropWitnesses is called if records were missed, which may have deleted them.
func (m *Marks) DropWitnesses() {
	for i := range m.marks {
		m.marks[i].witness = NoWitness
	}
}

// SavedMarks are the numbers in a task's database that keep the marks, because a store on disk does not read its changelog again.
type SavedMarks struct {
	floor, newest, stale, count *int64
	marks                       [maxMarks]struct{ offset, before, witness, witnessTime *int64 }
	asOf                        *int64 // the changelog's offset; an earlier release saves rows without updating the marks
}

// OpenSavedMarks returns the numbers of the store with the given name.
func OpenSavedMarks(db store.Database, name string) *SavedMarks {
	number := func(what string) *int64 { return db.Number(name, "trim "+what, 0) }
	s := &SavedMarks{floor: number("floor"), newest: db.Number(name, "trim newest", -1), stale: number("stale"),
		count: number("marks"), asOf: number("as of")}
	for i := range s.marks {
		mark := &s.marks[i]
		mark.offset, mark.before = number(fmt.Sprint("offset ", i)), number(fmt.Sprint("before ", i))
		mark.witness, mark.witnessTime = number(fmt.Sprint("witness ", i)), number(fmt.Sprint("witness time ", i))
	}
	return s
}

// AsOf returns the changelog's offset at the last Save.
func (s *SavedMarks) AsOf() int64 { return *s.asOf }

// Load fills new marks.
func (s *SavedMarks) Load(m *Marks) {
	m.floor, m.newest, m.stale = *s.floor, *s.newest, *s.stale
	for _, saved := range s.marks[:min(*s.count, maxMarks)] {
		m.marks = append(m.marks, trimMark{offset: *saved.offset, before: *saved.before, witness: *saved.witness, witnessTime: *saved.witnessTime})
	}
}

// Save adds the marks to the database's next commit, as of an offset of the changelog.
func (s *SavedMarks) Save(m *Marks, asOf int64) {
	*s.floor, *s.newest, *s.stale, *s.count, *s.asOf = m.floor, m.newest, m.stale, int64(len(m.marks)), asOf
	for i, mark := range m.marks {
		saved := s.marks[i]
		*saved.offset, *saved.before, *saved.witness, *saved.witnessTime = mark.offset, mark.before, mark.witness, mark.witnessTime
	}
}
