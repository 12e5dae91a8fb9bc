// Package blockstest has a store for the tests of operators.
package blockstest

import (
	"iter"
	"maps"
	"slices"
)

// Store implements blocks.Store. Each search sorts all its keys.
type Store struct {
	Entries map[string][]byte
	Written int // bytes
}

// NewStore returns an empty one.
func NewStore() *Store { return &Store{Entries: map[string][]byte{}} }

// Get implements blocks.Store.
func (s *Store) Get(key []byte) ([]byte, bool) {
	v, exists := s.Entries[string(key)]
	return v, exists
}

// Put implements blocks.Store.
func (s *Store) Put(key, value []byte) {
	s.Entries[string(key)] = slices.Clone(value)
	s.Written += len(key) + len(value)
}

// Delete implements blocks.Store.
func (s *Store) Delete(key []byte) { delete(s.Entries, string(key)) }

// Range implements blocks.Store.
func (s *Store) Range(from, to []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func([]byte, []byte) bool) {
		for _, key := range slices.Sorted(maps.Keys(s.Entries)) {
			if key >= string(from) && key <= string(to) && !yield([]byte(key), s.Entries[key]) {
				return
			}
		}
	}
}
