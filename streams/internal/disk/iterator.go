package disk

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"
	"github.com/tidwall/btree"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// iterator merges the rows in the database with the uncommitted ones.
type iterator struct {
	ok         bool
	key, value []byte

	backwards bool
	prefix    int
	from, to  []byte
	db        *pebble.Iterator // nil if the database has no rows
	disk      *database
	inDB      bool
	dirty     btree.MapIter[string, *store.Row]
	inDirty   bool
}

func (s *table) iterate(dirty *store.Tree, from, to []byte, backwards bool) *iterator {
	if s.disk.restoring != nil {
		check(s.disk.commitRestored(0))
	}
	w := &iterator{backwards: backwards, prefix: len(s.prefix), from: from, to: to, dirty: dirty.Iter(), disk: s.disk}
	s.disk.iterators.Add(1)
	if !s.disk.empty {
		upper := append(bytes.Clone(s.prefix), to...)
		if to == nil {
			upper = prefixEnd(upper)
		} else {
			upper = append(upper, 0) // to is inclusive
		}
		it, err := s.disk.db.NewIter(&pebble.IterOptions{LowerBound: append(bytes.Clone(s.prefix), from...), UpperBound: upper})
		check(err)
		w.db = it
	}
	if backwards {
		w.inDB = w.db != nil && w.db.Last()
		w.inDirty = w.seekLast()
	} else {
		w.inDB = w.db != nil && w.db.First()
		w.inDirty = w.dirty.Seek(string(from))
	}
	w.settle()
	return w
}

// prefixEnd returns the first key after all keys that start with b.
func prefixEnd(b []byte) []byte {
	b = bytes.Clone(b)
	for i := len(b) - 1; i >= 0; i-- {
		if b[i]++; b[i] != 0 {
			return b[:i+1]
		}
	}
	return nil
}

// seekLast moves to the last uncommitted row whose key is at most w.to.
func (w *iterator) seekLast() bool {
	if w.to == nil {
		return w.dirty.Last()
	}
	if !w.dirty.Seek(string(w.to)) {
		return w.dirty.Last()
	}
	return w.dirty.Key() == string(w.to) || w.dirty.Prev()
}

// settle sets w.key and w.value to the row at w.db or the row at w.dirty, whichever comes first in iteration order. It
// skips deleted rows.
func (w *iterator) settle() {
	for {
		dirty := w.inDirty && (w.to == nil || w.dirty.Key() <= string(w.to)) && w.dirty.Key() >= string(w.from)
		if w.ok = dirty || w.inDB; !w.ok {
			return
		}
		order := 1
		if w.inDB {
			w.key = w.db.Key()[w.prefix:]
			order = -1
			if dirty {
				order = bytes.Compare(w.key, []byte(w.dirty.Key()))
				if w.backwards {
					order = -order
				}
			}
		}
		if order < 0 {
			v, err := w.db.ValueAndErr()
			check(err)
			w.value = v[:len(v):len(v)]
			if v == nil {
				w.value = []byte{}
			}
			return
		}
		if order == 0 {
			w.nextDB() // an uncommitted row hides the one in the database
		}
		w.key, w.value = []byte(w.dirty.Key()), w.dirty.Value().Value
		if w.value != nil {
			return
		}
		w.nextDirty()
	}
}

func (w *iterator) next() {
	if w.inDirty && string(w.key) == w.dirty.Key() {
		w.nextDirty()
	} else {
		w.nextDB()
	}
	w.settle()
}

func (w *iterator) nextDB() {
	if w.backwards {
		w.inDB = w.db.Prev()
	} else {
		w.inDB = w.db.Next()
	}
}

func (w *iterator) nextDirty() {
	if w.backwards {
		w.inDirty = w.dirty.Prev()
	} else {
		w.inDirty = w.dirty.Next()
	}
}

func (w *iterator) close() {
	w.disk.iterators.Add(-1)
	if w.db != nil {
		check(w.db.Close())
	}
}
