package store

import (
	"maps"

	"github.com/tidwall/btree"
)

// A Row holds a value in a tree.
type Row struct{ Value []byte }

// Tree contains rows in the order of their keys.
type Tree = btree.Map[string, *Row]

// maxHotRows bounds the index of Rows.
const maxHotRows = 1 << 14

// Rows is an ordered map. Aggregations read and write the same keys again and again, so it also finds the rows that were
// set recently by their hash, and changes them in place. The zero value is empty.
type Rows struct {
	tree Tree
	hot  map[string]*Row // no snapshot has these rows
}

// Get returns the value of a key. It changes nothing.
func (r *Rows) Get(key []byte) (value []byte, ok bool) {
	row, ok := r.hot[string(key)]
	if !ok {
		row, ok = r.tree.Get(string(key))
	}
	if !ok {
		return nil, false
	}
	return row.Value, true
}

// Set sets the value of a key, which may be nil.
func (r *Rows) Set(key, value []byte) (old []byte, replaced bool) {
	if row, ok := r.hot[string(key)]; ok {
		old, row.Value = row.Value, value
		return old, true
	}
	name, row := string(key), &Row{value}
	before, replaced := r.tree.Set(name, row)
	if !replaced {
		return nil, false // many keys are set only once
	}
	if r.hot == nil {
		r.hot = map[string]*Row{}
	} else if len(r.hot) == maxHotRows {
		clear(r.hot)
	}
	r.hot[name] = row
	return before.Value, true
}

// Index finds all rows by their hash from now on, unless there are too many. No snapshot may have them.
func (r *Rows) Index() {
	if n := r.tree.Len(); n <= maxHotRows && len(r.hot) < n/2 {
		r.hot = maps.Collect(r.tree.Scan)
	}
}

// Delete removes a key.
func (r *Rows) Delete(key string) {
	delete(r.hot, key)
	r.tree.Delete(key)
}

// Current returns the rows, for reading until the next change.
func (r *Rows) Current() *Tree { return &r.tree }

// Snapshot returns rows that later changes do not affect.
func (r *Rows) Snapshot() *Tree {
	r.hot = nil
	return r.tree.Copy()
}
