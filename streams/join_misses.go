package streams

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gregorhq/gregor/streams/serde"
)

// If a table's rows are stamped later than the stream's records, every lookup misses. A miss does not show that: its row is still
// in the topic, or there is none. So a join keeps a random sample of its misses, and watches the table's updates. A miss is
// explained if the next row of its key is later than its record. The join warns when that accounts for nearly all lookups.

const (
	sampledMisses = 64
	// A join says nothing before minLookups. While enough lookups hit, it starts again after recentLookups.
	minLookups, recentLookups = 20, 1000
	// A stream and a table that begin together miss at first too. So it takes many lookups, or rows that are much later.
	manyLookups, muchLater = 200, time.Minute
	// nearlyAll leaves room for the error of the sample, and for keys that have no row at any time.
	nearlyAll = 0.8
)

// missWatch finds out why the lookups of one join in one task miss. A nil watch does nothing.
type missWatch[K, T any] struct {
	task   *streamTask
	node   string
	keys   serde.Serde[K]
	random *rand.Rand

	lookups, misses int64
	sample          []miss
	hasWarned       bool
}

type miss struct {
	key        []byte
	time       int64
	hasRow     bool // the table has got one since
	rowIsLater bool
}

// watchMisses returns nil if nobody can be warned, or if the table is made from the stream, whose rows always come later.
func watchMisses[K, V, T any](t *streamTask, join string, s *Stream[K, V], table *Table[K, T]) *missWatch[K, T] {
	keys := table.keys
	if keys == nil {
		keys = serdeOrDefault(s.keys)
	}
	streamInputs := t.topology.inputsReaching(t.topology.own(s.node))
	joinsItself := slices.ContainsFunc(t.topology.inputsReaching(t.topology.own(table.node)), func(input *node) bool {
		return slices.Contains(streamInputs, input)
	})
	if t.config.warnings == nil || keys == nil || joinsItself {
		return nil
	}
	w := &missWatch[K, T]{task: t, node: join, keys: keys, random: rand.New(rand.NewPCG(0, 0))}
	updates := forwarderOf[K, change[T]](t, table.node)
	updates.watchers = append(updates.watchers, w.noteUpdate)
	return w
}

func (w *missWatch[K, T]) mostlyMisses() bool {
	return float64(w.misses) >= nearlyAll*float64(w.lookups)
}

func (w *missWatch[K, T]) noteLookup(rows getter[K, T], key K, at int64, found bool) {
	if w == nil || w.hasWarned {
		return
	}
	if w.lookups >= recentLookups && !w.mostlyMisses() {
		w.lookups, w.misses, w.sample = 0, 0, w.sample[:0]
	}
	w.lookups++
	if found {
		return
	}
	w.misses++
	m := w.draw(key, at)
	if m == nil || !rows.isVersioned() {
		return
	}
	if row := rows.get(key); row.ok { // a versioned table can have the later row already
		w.explain(m, row.time)
	}
}

// draw returns the place of a miss in the sample, or nil. Each miss so far has the same chance to be there.
func (w *missWatch[K, T]) draw(key K, at int64) *miss {
	i := int64(len(w.sample))
	if i == sampledMisses {
		i = w.random.Int64N(w.misses)
	}
	if i >= sampledMisses {
		return nil
	}
	encoded, err := w.keys.Encode(nil, key)
	if err != nil {
		return nil
	}
	if i == int64(len(w.sample)) {
		w.sample = append(w.sample, miss{})
	}
	w.sample[i] = miss{key: bytes.Clone(encoded), time: at}
	return &w.sample[i]
}

func (w *missWatch[K, T]) noteUpdate(r *update[K, T]) {
	isRow := r.key.ok && r.value.v.new.ok
	if w.hasWarned || len(w.sample) == 0 || !w.mostlyMisses() || !isRow {
		return
	}
	key, err := w.keys.Encode(nil, r.key.v)
	if err != nil {
		return
	}
	for i := range w.sample {
		if m := &w.sample[i]; !m.hasRow && bytes.Equal(m.key, key) {
			w.explain(m, r.time)
		}
	}
}

// explain notes the row that a miss has lacked, and warns if that is due.
func (w *missWatch[K, T]) explain(m *miss, rowTime int64) {
	m.hasRow, m.rowIsLater = true, rowTime > m.time
	isBeyondStart := w.lookups >= manyLookups || w.lookups >= minLookups && rowTime-m.time >= muchLater.Milliseconds()
	if !m.rowIsLater || w.hasWarned || !isBeyondStart {
		return
	}
	later := 0.0
	for _, each := range w.sample {
		if each.rowIsLater {
			later++
		}
	}
	if explained := float64(w.misses) * later / float64(len(w.sample)); explained < nearlyAll*float64(w.lookups) {
		return
	}
	w.hasWarned = true
	w.task.config.warnings.Log("nearly all lookups of a join have missed because the table's rows are stamped later than the "+
		"stream's records, as after an import", "remedy", "if they should get the current row, give the join WithTableFirst",
		"node", w.node, "task", w.task.id, "lookups", w.lookups, "misses", w.misses,
		"timestamp", time.UnixMilli(m.time).UTC(), "row_timestamp", time.UnixMilli(rowTime).UTC())
}
