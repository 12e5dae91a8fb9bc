// Package store keeps the rows of state stores as bytes: key-value pairs, windows, sessions, versions and buffered
// records.
//
// Rows are ordered and expire as in Kafka Streams. The results of a read stay valid when the store changes. A store
// must not be used concurrently. Package streams adds serdes, changelogs and caches.
//
// This package implements the in-memory stores. Package diskstore provides the same stores on disk, behind the same
// interfaces.
//
// The B-trees stay behind interfaces, and the constructors are not inlined. Otherwise, Go would compile all methods of
// these generic types again in each package of each application.
package store

import "iter"

// KeyValue is a key-value store, ordered by key.
type KeyValue interface {
	// Get returns the value of a key, or nil.
	Get(key []byte) []byte
	// Put sets the value of a key. A nil value deletes the key.
	Put(key, value []byte)
	// Range returns the rows with from <= key <= to, in ascending or descending order. A nil bound means no bound.
	// The iterator does not see changes that are made during the iteration.
	Range(from, to []byte, backwards bool) iter.Seq2[[]byte, []byte]
	// Len returns the number of rows.
	Len() int
}

// NewKeyValue returns an in-memory store.
//
//go:noinline
func NewKeyValue() KeyValue { return &memory{} }

type memory struct{ rows Rows }

func (m *memory) Get(key []byte) []byte {
	v, _ := m.rows.Get(key)
	return v
}

func (m *memory) Put(key, value []byte) {
	if value == nil {
		m.rows.Delete(string(key))
		return
	}
	m.rows.Set(key, value)
}

func (m *memory) Len() int { return m.rows.Current().Len() }

func (m *memory) Range(from, to []byte, backwards bool) iter.Seq2[[]byte, []byte] {
	rows := m.rows.Snapshot()
	return func(yield func([]byte, []byte) bool) {
		switch {
		case !backwards:
			rows.Ascend(string(from), func(k string, row *Row) bool {
				return (to == nil || k <= string(to)) && yield([]byte(k), row.Value)
			})
		case to == nil:
			rows.Reverse(func(k string, row *Row) bool {
				return k >= string(from) && yield([]byte(k), row.Value)
			})
		default:
			rows.Descend(string(to), func(k string, row *Row) bool {
				return k >= string(from) && yield([]byte(k), row.Value)
			})
		}
	}
}
