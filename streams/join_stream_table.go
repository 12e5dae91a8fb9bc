package streams

import (
	"slices"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// JoinStreamTable joins each record of a stream with the table row that has the same key (KStream.join with a KTable).
// Records with a null value or without a matching row are dropped. Updates to the table do not produce results.
// If a record and an update have the same timestamp, the update comes first.
//
// If the table is versioned, the join uses the row that was valid at the record's timestamp; see also [WithJoinGrace].
// Otherwise, a record that arrives after a later update gets that row, and counts in [TaskMetrics].Unordered.
// A record that is older than its key's first row finds none, unless the join has [WithTableFirst], or the row is from a
// snapshot of a database. For that, the table must come from a topic whose values have the method IsSnapshot() bool, as those of
// package debezium do, and whose records do not also enter a window or the stream's side of a join.
func JoinStreamTable[K, V, T, R any](s *Stream[K, V], t *Table[K, T], f func(k K, v V, row T) R, opts ...Option) *Stream[K, R] {
	return joinTable(s, t, false, func(k K, v V, row opt[T]) R { return f(k, v, row.v) }, opts)
}

// LeftJoinStreamTable is like [JoinStreamTable], but also produces a result for each record without a matching row
// (KStream.leftJoin with a KTable). In that case, f receives a nil row.
func LeftJoinStreamTable[K, V, T, R any](s *Stream[K, V], t *Table[K, T], f func(k K, v V, row *T) R, opts ...Option) *Stream[K, R] {
	return joinTable(s, t, true, func(k K, v V, row opt[T]) R { return f(k, v, row.pointer()) }, opts)
}

// JoinStreamGlobalTable joins each record of a stream with a row of a global table (KStream.join with a GlobalKTable).
// The key function returns the key of that row, or ok = false if the record refers to no row. Records with a null value
// or without a matching row are dropped.
func JoinStreamGlobalTable[K, V, GK, GV, R any](s *Stream[K, V], t *GlobalTable[GK, GV], key func(K, V) (gk GK, ok bool), f func(k K, v V, row GV) R, opts ...Option) *Stream[K, R] {
	return joinGlobal(s, t, key, false, func(k K, v V, row opt[GV]) R { return f(k, v, row.v) }, opts)
}

// LeftJoinStreamGlobalTable is like [JoinStreamGlobalTable], but also produces a result for each record without a
// matching row (KStream.leftJoin with a GlobalKTable). In that case, f receives a nil row.
func LeftJoinStreamGlobalTable[K, V, GK, GV, R any](s *Stream[K, V], t *GlobalTable[GK, GV], key func(K, V) (gk GK, ok bool), f func(k K, v V, row *GV) R, opts ...Option) *Stream[K, R] {
	return joinGlobal(s, t, key, true, func(k K, v V, row opt[GV]) R { return f(k, v, row.pointer()) }, opts)
}

func lookupName(b *Builder, o options, left bool) string {
	if left {
		return b.nodeName(o.name, "KSTREAM-LEFTJOIN-")
	}
	return b.nodeName(o.name, "KSTREAM-JOIN-")
}

func joinGlobal[K, V, GK, GV, R any](s *Stream[K, V], g *GlobalTable[GK, GV], key func(K, V) (GK, bool), left bool,
	f func(K, V, opt[GV]) R, opts []Option) *Stream[K, R] {
	rows := g.table.impl.getterSupplier()
	name := s.b.nodeName(optionsOf(opts).name, "KSTREAM-LEFTJOIN-") // Java uses this name for inner joins too
	n := addNode(s.b, name, []*node{s.node}, nil, func(t *streamTask, out *forwarder[K, R]) func(*rec[K, V]) {
		l := lookup[K, V, GK, GV, R]{task: t, node: name, left: left, join: f, rows: rows.open(t), out: out, nulls: nullsOf[R]()}
		globals := nullsOf[GK]()
		l.key = func(r *rec[K, V]) opt[GK] {
			k, ok := key(r.key.v, r.value.v)
			if !ok {
				return opt[GK]{}
			}
			return globals.some(k)
		}
		return func(r *rec[K, V]) {
			if l.usable(r) {
				l.do(r)
			}
		}
	})
	n.wantsNullKeys, n.globalStore = left, rows.stores[0]
	return &Stream[K, R]{b: s.b, node: n, keys: s.keys, rekeyed: s.rekeyed}
}

func joinTable[K, V, T, R any](given *Stream[K, V], table *Table[K, T], left bool, f func(K, V, opt[T]) R, opts []Option) *Stream[K, R] {
	b, o := given.b, optionsOf(opts)
	s := given
	if s.rekeyed {
		prefix := o.name
		if prefix == "" {
			prefix = s.node.name
		}
		c := *s
		if c.keys == nil {
			c.keys = table.keys
		}
		s = c.forJoin(prefix)
	}
	name := lookupName(b, o, left)
	rows := table.impl.getterSupplier()
	stores := rows.stores
	buffer := ""
	if o.grace != nil {
		if !table.impl.versioned() {
			b.fail("WithJoinGrace needs a versioned table: pass a KVStore with WithHistory to TableFrom")
		}
		buffer = name + "-Buffer"
		addGraceBuffer(b, buffer, s.keys, s.values)
		stores = append(stores[:len(stores):len(stores)], buffer)
	}
	b.requireCopartitioning(s.node, table.node)
	if o.tableFirst && o.grace != nil {
		b.fail("WithTableFirst ignores the timestamps that WithJoinGrace waits for: remove one of them")
	}
	markJoinSources(s.node, table.node, o.tableFirst)
	n := addNode(b, name, []*node{s.node}, stores, func(t *streamTask, out *forwarder[K, R]) func(*rec[K, V]) {
		l := lookup[K, V, K, T, R]{task: t, node: name, left: left, join: f, rows: rows.open(t), out: out, nulls: nullsOf[R]()}
		l.key = func(r *rec[K, V]) opt[K] { return r.key }
		l.isOrdered = !o.tableFirst
		if l.isOrdered {
			l.misses, l.histories = watchMisses(t, name, s, table), t.historiesOf(rows.stores)
		}
		if buffer == "" {
			return func(r *rec[K, V]) {
				if l.usable(r) {
					l.do(r)
				}
			}
		}
		state := stateOf[*graceBuffer[K, V]](t, buffer)
		grace := o.grace.Milliseconds()
		advance := func(to int64) {
			*state.observed = max(*state.observed, to)
			state.evict(grace, l.do)
		}
		state.clock = t.heldClock(timedOperator{store: buffer, advance: advance, catchUp: advance, earliestHeld: state.earliestHeld,
			longestHold: grace})
		if !state.clock.gate.isOpen() {
			*state.observed = -1 // restored rows may be beyond the gate; the clock catches up in the first turn
		}
		return func(r *rec[K, V]) {
			if !l.usable(r) {
				return
			}
			if !state.put(r, grace) {
				l.do(r)
			}
			state.evict(grace, l.do)
		}
	})
	n.joinsStream, n.awaitsTable = true, o.tableFirst
	n.wantsNullKeys = left
	if o.grace != nil {
		n.delay, n.acceptsLate = o.grace.Milliseconds(), new(o.grace.Milliseconds())
		n.holds, n.holdsLookups = true, !b.segmentedExpiry
	}
	return &Stream[K, R]{b: b, node: n, keys: s.keys, rekeyed: false}
}

// markJoinSources tells the sources on both sides of a join how their task has to order them.
func markJoinSources(stream, table *node, tableFirst bool) {
	if tableFirst {
		for _, source := range sourcesOf(table) {
			source.loadsFirst = true
		}
		return
	}
	for _, source := range sourcesOf(table) {
		source.fillsTable = true
	}
	for _, source := range sourcesOf(stream) {
		source.looksUp = true
	}
}

// lookup joins records with the rows of a table.
type lookup[K, V, TK, T, R any] struct {
	task  *streamTask
	node  string
	left  bool
	key   func(*rec[K, V]) opt[TK]
	join  func(K, V, opt[T]) R
	rows  getter[TK, T]
	out   *forwarder[K, R]
	nulls nulls[R]

	isOrdered bool              // the task takes the records and the updates by their timestamps
	misses    *missWatch[TK, T] // may be nil
	histories []store.Versioned // of the stores behind the table
}

// usable reports whether a record can produce a result, and counts it as dropped if not. A record produces no result if
// its value is null, or if it has no key to look up and the join is not a left join (KIP-962).
func (l *lookup[K, V, TK, T, R]) usable(r *rec[K, V]) bool {
	if !r.value.ok || !l.left && !l.key(r).ok {
		l.task.drop()
		return false
	}
	return true
}

func (l *lookup[K, V, TK, T, R]) do(r *rec[K, V]) {
	var row timestamped[T]
	if k := l.key(r); k.ok {
		if l.rows.isVersioned() && l.isOrdered {
			row = l.asOf(k.v, r.time)
		} else {
			row = l.rows.get(k.v)
		}
		l.misses.noteLookup(l.rows, k.v, r.time, row.ok)
		if !row.ok && l.isBeforeHistory(k.v, r.time) {
			l.task.countLateLookup(l.node, r.time)
		} else if !row.ok {
			l.task.countMiss(l.node)
		} else if row.time > max(r.time, l.task.snapshot.end()) && l.isOrdered {
			l.task.countLaterRow(l.node, r.time, row.time)
		}
	}
	if row.ok || l.left {
		l.out.send(withValue(r, l.nulls.some(l.join(r.key.v, r.value.v, row.opt))))
	}
}

// asOf returns the row that a key had at a time. The rows of a snapshot have existed since before their timestamps.
func (l *lookup[K, V, TK, T, R]) asOf(key TK, at int64) timestamped[T] {
	row := l.rows.asOf(key, at)
	if end := l.task.snapshot.end(); !row.ok && at < end {
		return l.rows.asOf(key, end)
	}
	return row
}

// isBeforeHistory reports whether a key has a row, but the table no longer knows which it had at a time.
func (l *lookup[K, V, TK, T, R]) isBeforeHistory(key TK, at int64) bool {
	isForgotten := slices.ContainsFunc(l.histories, func(h store.Versioned) bool { return at < h.Oldest() })
	return isForgotten && l.rows.get(key).ok
}

func (t *streamTask) historiesOf(stores []string) (histories []store.Versioned) {
	for _, name := range stores {
		if rows, isTable := t.stores[name].(interface{ versions() store.Versioned }); isTable && rows.versions() != nil {
			histories = append(histories, rows.versions())
		}
	}
	return histories
}
