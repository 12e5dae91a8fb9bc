package disk

import (
	"bytes"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/tidwall/btree"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// iterator merges the rows in the database with the uncommitted ones. Going forward, it reads its range in pieces, each of
// which ends at a hole; see holes.go.
type iterator struct {
	ok         bool
	key, value []byte

	table     *table
	backwards bool
	from, to  []byte
	rows      *store.Tree // the uncommitted ones

	db                *pebble.Iterator // nil if the first piece does not need it, and then no other does
	isDBEmpty         bool             // at the start
	dirty             btree.MapIter[string, *store.Row]
	dirtyKey          []byte // buffer for key
	inDB, inDirty     bool   // the piece has more rows there
	isOfDB, isOfDirty bool   // the current key is there

	holes      *holes // as they were at the start
	nextHole   hole
	endsAtHole bool   // the piece ends at nextHole
	sets       int64  // table.sets at the start
	rest       []byte // the first key after the last row
	passed     int    // the seeks and uncommitted tombstones since that row
	dbSteps    int    // Pebble's steps up to that row
}

// iterate returns an iterator at the first row with from <= key <= to. The caller provides the table's uncommitted rows and
// its holes, or snapshots of them.
func (s *table) iterate(dirty *store.Tree, holes *holes, from, to []byte, backwards bool) *iterator {
	if s.disk.restoring != nil {
		check(s.disk.commitRestored(0))
	}
	w := &iterator{table: s, backwards: backwards, from: from, to: to, rows: dirty, holes: holes, sets: s.sets}
	w.isDBEmpty = s.disk.empty
	s.disk.iterators.Add(1)
	if backwards {
		w.seekLast()
	} else {
		w.rest = bytes.Clone(from)
		w.seek(string(from))
	}
	w.settle()
	return w
}

// seek begins the first piece at or after a key.
func (w *iterator) seek(from string) {
	h, found := w.holes.next(from)
	for found && h.from <= from {
		from = h.to
		h, found = w.holes.next(from)
	}
	w.nextHole, w.endsAtHole = h, found && w.reaches(h.from)
	w.dirty = w.rows.Iter()
	w.inDirty = w.dirty.Seek(from)
	w.inDB = w.reaches(from) && w.boundDB(from) && w.db.First()
	w.passed++
}

// seekLast moves to the last rows whose keys are at most w.to.
func (w *iterator) seekLast() {
	w.inDB = w.boundDB(string(w.from)) && w.db.Last()
	w.dirty = w.rows.Iter()
	if w.to == nil || !w.dirty.Seek(string(w.to)) {
		w.inDirty = w.dirty.Last()
	} else {
		w.inDirty = w.dirty.Key() == string(w.to) || w.dirty.Prev()
	}
}

// reaches reports whether a key is not beyond w.to.
func (w *iterator) reaches(key string) bool { return w.to == nil || key <= string(w.to) }

// inPiece reports whether the key of an uncommitted row is within the current piece.
func (w *iterator) inPiece(key string) bool {
	if w.endsAtHole {
		return key < w.nextHole.from
	}
	return w.reaches(key) && key >= string(w.from)
}

// boundDB limits w.db to the piece that begins at a key. It returns false if the database had no rows at the start.
func (w *iterator) boundDB(from string) bool {
	if w.isDBEmpty {
		return false
	}
	prefix := slices.Clip(w.table.prefix)
	lower, upper := append(prefix, from...), []byte(nil)
	switch {
	case w.endsAtHole:
		upper = append(prefix, w.nextHole.from...)
	case w.to == nil:
		upper = prefixEnd(prefix)
	default:
		upper = append(append(prefix, w.to...), 0) // to is inclusive
	}
	if w.db != nil {
		w.db.SetBounds(lower, upper)
		return true
	}
	var err error
	w.db, err = w.table.disk.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	check(err)
	return true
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

// settle sets w.key and w.value to the row at w.db or the row at w.dirty, whichever comes first in iteration order. It
// skips deleted rows.
func (w *iterator) settle() {
	for {
		if w.db != nil && !w.inDB {
			check(w.db.Error()) // a seek would clear it
		}
		w.chooseFirst()
		switch {
		case w.isOfDirty && w.dirty.Value().Value == nil:
			w.passed++
			w.step()
		case w.isOfDirty, w.isOfDB:
			w.takeRow()
			return
		case w.endsAtHole:
			w.seek(w.nextHole.to)
		default:
			w.ok = false
			w.noteHole()
			return
		}
	}
}

// chooseFirst sets isOfDB, isOfDirty, or both if their keys are equal.
func (w *iterator) chooseFirst() {
	w.isOfDB, w.isOfDirty = w.inDB, w.inDirty && w.inPiece(w.dirty.Key())
	if !w.isOfDB || !w.isOfDirty {
		return
	}
	if key := w.dbKey(); string(key) != w.dirty.Key() {
		w.isOfDB = (string(key) < w.dirty.Key()) != w.backwards
		w.isOfDirty = !w.isOfDB
	}
}

func (w *iterator) dbKey() []byte { return w.db.Key()[len(w.table.prefix):] }

func (w *iterator) takeRow() {
	w.ok = true
	if w.isOfDirty { // it hides the row in the database
		w.dirtyKey = append(w.dirtyKey[:0], w.dirty.Key()...)
		w.key, w.value = w.dirtyKey, w.dirty.Value().Value
	} else {
		v, err := w.db.ValueAndErr()
		check(err)
		w.key, w.value = w.dbKey(), v[:len(v):len(v)]
		if v == nil {
			w.value = []byte{}
		}
	}
	w.noteHole()
	w.rest = append(append(w.rest[:0], w.key...), 0)
}

// highKey ends the hole after a table's last row. There is no highest key, but few are higher than this one.
var highKey = strings.Repeat("\xff", 16)

// noteHole is called at each row and at the end. It notes the range since the last row if that has taken many steps.
func (w *iterator) noteHole() {
	if w.db != nil {
		steps := w.db.Stats().ForwardStepCount[pebble.InternalIterCall]
		w.passed, w.dbSteps = w.passed+steps-w.dbSteps, steps
	}
	passed := w.passed
	w.passed = 0
	w.table.disk.steps += int64(passed)
	mayHaveNewRows := w.table.sets != w.sets
	if passed < minHole || w.backwards || mayHaveNewRows {
		return
	}
	h := hole{string(w.rest), highKey}
	if w.ok {
		h.to = string(w.key)
	} else if w.to != nil {
		h.to = string(w.to) + "\x00"
	}
	if h.from < h.to {
		w.table.holes.add(h, w.table.disk.budget.holeShare())
	}
}

func (w *iterator) next() {
	w.step()
	w.settle()
}

// step moves past the current key.
func (w *iterator) step() {
	switch {
	case w.isOfDB && w.backwards:
		w.inDB = w.db.Prev()
	case w.isOfDB:
		w.inDB = w.db.NextPrefix() // unlike Next, it does not count the key's overwritten values as steps
	}
	switch {
	case w.isOfDirty && w.backwards:
		w.inDirty = w.dirty.Prev()
	case w.isOfDirty:
		w.inDirty = w.dirty.Next()
	}
}

func (w *iterator) close() {
	w.table.disk.iterators.Add(-1)
	if w.db != nil {
		check(w.db.Close())
	}
}
