package groups

// Without a WATERMARK, a window that closes adds its slices to entries of its own, which stay. A later row changes such an entry, as it
// would in a window with a result for each change. Both only add, so their order does not matter.
//
// A row whose later windows are still open also goes into its slice. That would count it twice if an earlier window had yet to read the
// slice. So while windows are due, the row goes to the entries of all its windows instead, and the open ones get an early result.

import (
	"bytes"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/expr"
)

// keptSpace is the first byte of a kept window's keys. It is after all times.
const keptSpace = 0x80

func (t *Table) isKept(key []byte) bool { return t.kept != nil && key[0] == keptSpace }

// addOrCorrect takes the place of add.
func (t *Table) addOrCorrect(p *partial, layout int64) error {
	w, slice, group := t.group.Window, timeOf(p.key), p.key[timeSize:]
	usesSlice := t.group.Closes && (slice > t.watermark || t.due > t.watermark)
	hasRow := false
	for window, exists := w.Next(slice, slice-1); exists; window, exists = w.Next(slice, window.End) {
		if usesSlice && window.End > t.watermark {
			if slice <= t.watermark {
				t.done, t.isUnsaved = t.watermark, true // after a restart, its closed windows must not read the slice
			}
			t.expect(slice, window.End)
			return t.change(p.key, p, layout)
		}
		if !t.kept.Admit(window.End) {
			continue
		}
		hasRow, t.key = true, append(blocks.WindowKey(t.key[:0], keptSpace, window.End), group...)
		if err := t.change(t.key, p, layout); err != nil {
			return err
		}
	}
	if !hasRow {
		t.Late(&blocks.Late{Rows: p.rows, Time: p.latest, From: p.from, HasExpired: true})
	}
	return nil
}

// keepGroup adds the slices of a closing window's current group to its entry, which emits the result.
func (t *Table) keepGroup(w *closing) error {
	if !t.kept.Admit(w.bounds.End) {
		return nil
	}
	return t.settle(t.write(w.keptEntry(), w.states, true))
}

// keepDistinct stores the distinct values of a group that takes more than one step. Repeating that after a restart changes nothing.
func (t *Table) keepDistinct(w *closing) error {
	values, hasValues := make([]expr.State, len(w.states)), false
	for i, a := range t.group.Aggregates {
		if a.IsDistinct() && w.states[i].HasDistinct() {
			values[i], w.states[i], hasValues = w.states[i], expr.State{}, true
		}
	}
	if !hasValues || !t.kept.Admit(w.bounds.End) {
		return nil
	}
	return t.settle(t.write(w.keptEntry(), values, false))
}

func (w *closing) keptEntry() *entry {
	return &entry{key: string(append(blocks.WindowKey(nil, keptSpace, w.bounds.End), w.group...))}
}

// loadItems gives the aggregates that collect the items that a group has in entries of their own.
func (t *Table) loadItems(key []byte, states []expr.State) {
	for i, id := range t.ids {
		a := t.group.Aggregates[i]
		if id == nil || !a.Collects() {
			continue
		}
		prefix := slices.Concat(key, id)
		for name, stored := range t.Store.Range(prefix, blocks.After(prefix)) {
			if item, isOwn := bytes.CutPrefix(name, prefix); isOwn {
				a.Collect(&states[i], string(item), countOfItem(stored))
			}
		}
	}
}
