package streams

import (
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/serde"
)

// CountBySession counts records by key and session (SessionWindowedKStream.count). Unlike [GroupedStream.Count], it
// also counts records with a null value.
func CountBySession[K, V any](g *SessionWindowedStream[K, V], counts SessionStore[K, int64], opts ...Option) *Table[Windowed[K], int64] {
	if counts.name == "" && counts.isSet() {
		g.g.s.b.nextStoreName("KSTREAM-AGGREGATE-") // skip a generated name, as Java does
	}
	if counts.values == nil {
		counts.values = serde.Int64
	}
	return aggregateSessions(g, func() int64 { return 0 }, countStep[K, V](),
		func(_ K, a, b int64) int64 { return a + b }, counts, "KSTREAM-AGGREGATE-", opts)
}

// ReduceBySession combines the values of each key and session with f (SessionWindowedKStream.reduce).
func ReduceBySession[K, V any](g *SessionWindowedStream[K, V], f func(agg, v V) V, results SessionStore[K, V], opts ...Option) *Table[Windowed[K], V] {
	if results.values == nil {
		results.values = g.g.s.values
	}
	return aggregateSessions(g, nil, reduceStep[K](f), func(_ K, a, b V) V { return f(a, b) }, results, "KSTREAM-REDUCE-", opts)
}

// AggregateBySession combines the values of each key and session into an aggregate, which starts as init()
// (SessionWindowedKStream.aggregate). A record that bridges the gap between two sessions merges them: the merge
// function combines their aggregates, and the rows of the two sessions are deleted. The timestamp of a result is the
// end of its session. Records with a null key are dropped, and so are records that arrive after the grace period of
// their session. Records with a null value are dropped only if V cannot represent null.
func AggregateBySession[K, V, A any](g *SessionWindowedStream[K, V], init func() A, add func(k K, v V, agg A) A, merge func(k K, a, b A) A,
	results SessionStore[K, A], opts ...Option) *Table[Windowed[K], A] {
	return aggregateSessions(g, init, aggregateStep(init, add), merge, results, "KSTREAM-AGGREGATE-", opts)
}

func aggregateSessions[K, V, A any](g *SessionWindowedStream[K, V], init func() A, s step[K, V, A], merge func(K, A, A) A,
	results SessionStore[K, A], prefix string, opts []Option) *Table[Windowed[K], A] {
	b := g.g.s.b
	if results.keys == nil {
		results.keys = g.g.s.keys
	}
	if results.name == "" {
		results.name = b.nextStoreName(prefix)
	}
	name := b.nodeName(optionsOf(opts).name, prefix)
	parent := g.g.parent(results.keys, results.name)
	results.addTo(b, results.name, "", g.w.retention(), g.w.extraRetention(b, g.onClose), g.onClose)
	table := &sessionTable[K, A]{store: results.name}
	n := addSessionAggregate(b, name, parent, init, s, merge, g.w, g.onClose, table)
	return &Table[Windowed[K], A]{b, n, sessionKeys(results.keys), results.values, table}
}

func (w SessionWindows) retention() int64 { return w.gap.Milliseconds() + w.grace.Milliseconds() }

func (w SessionWindows) slack() int64 { return max(w.gap.Milliseconds(), 60_000) }

// extraRetention is like that of a windowSpec.
func (w SessionWindows) extraRetention(b *Builder, onClose bool) int64 {
	switch {
	case b.segmentedExpiry:
		return 0
	case onClose:
		return w.slack()
	}
	return 1 // a session is open up to and including the last millisecond of its gap and grace period
}

// AggregateCogroupBySession aggregates the values of all grouped streams by key and session
// (SessionWindowedCogroupedKStream.aggregate).
func AggregateCogroupBySession[K, A any](c *CogroupedStream[K, A], w SessionWindows, init func() A, merge func(k K, a, b A) A,
	results SessionStore[K, A], opts ...Option) *Table[Windowed[K], A] {
	w.check(c.b)
	if results.name == "" {
		results.name = c.b.nextStoreName(cogroupAggregate)
	}
	if results.keys == nil {
		results.keys = c.keys
	}
	results.addTo(c.b, results.name, "", w.retention(), w.extraRetention(c.b, false), false)
	table := &sessionTable[K, A]{store: results.name}
	n := cogroup[K, Windowed[K]](c, results.keys, results.name, optionsOf(opts).name, func(p cogroupPart[K, A], name string, parent *node) *node {
		return p.session(name, parent, init, merge, w, table)
	})
	return &Table[Windowed[K], A]{c.b, n, sessionKeys(results.keys), results.values, table}
}

// sessionAggregate runs a session aggregation within a task.
type sessionAggregate[K, V, A any] struct {
	closeEmitter
	segmentedExpiry bool     // set by WithRocksDBExpiry: closed sessions may expire before their results are emitted
	init            func() A // nil: the aggregate starts with the first value
	step            step[K, V, A]
	merge           func(K, A, A) A
	w               SessionWindows
	table           *sessionTable[K, A]
	state           *typedSessions[K, A]
	nulls           nulls[V]
	aggs            nulls[A]
	out             *forwarder[Windowed[K], change[A]]
}

func addSessionAggregate[K, V, A any](b *Builder, name string, parent *node, init func() A, s step[K, V, A], merge func(K, A, A) A,
	w SessionWindows, onClose bool, table *sessionTable[K, A]) *node {
	n := addNode(b, name, []*node{parent}, []string{table.store}, func(t *streamTask, out *forwarder[Windowed[K], change[A]]) func(*rec[K, V]) {
		state := stateOf[*typedSessions[K, A]](t, table.store)
		emitter := newCloseEmitter(t, table.store, onClose, w.slack(), max(state.rows.Oldest(), 0)-1)
		a := &sessionAggregate[K, V, A]{closeEmitter: emitter, segmentedExpiry: b.segmentedExpiry, init: init, step: s, merge: merge, w: w,
			table: table, state: state, nulls: nullsOf[V](), aggs: nullsOf[A](), out: out}
		a.state.cache.setForwarder(out, &table.old)
		t.deferredEmits = append(t.deferredEmits, func() { a.advance(-1) })
		earliestHeld := func() int64 { return a.heldFrom(max(a.emittedUntil(), 0)) }
		a.startClock(timedOperator{advance: a.advance, earliestHeld: earliestHeld, longestHold: w.retention() + 1})
		return a.process
	})
	b.stores[table.store].format.Windows = "sessions with a gap of " + w.gap.String()
	n.grace, n.hasGrace = w.retention()+1, true // a record at the very end of the gap still joins the session
	n.acceptsLate = new(w.grace.Milliseconds())
	if onClose {
		n.delay, n.holds = w.retention(), true
	}
	return n
}

func (a *sessionAggregate[K, V, A]) process(r *rec[K, V]) {
	if !r.key.ok || !r.value.ok && !a.nulls.nilable && !a.step.ignoresValue {
		a.task.drop()
		return
	}
	a.state.log.admit(nil, nil, r.time) // a timestamp that cannot be stored must not close sessions
	closeTime := max(*a.closeTime, a.clock.observe(r.time)-a.w.retention())
	*a.closeTime = closeTime
	if !a.segmentedExpiry && a.due(closeTime) { // emit before this record expires any sessions
		a.sendClosed(r, closeTime)
	}
	added := a.add(r, closeTime)
	if a.segmentedExpiry && a.due(closeTime) {
		a.sendClosed(r, closeTime)
	}
	if !added {
		a.task.late()
	}
}

func (a *sessionAggregate[K, V, A]) advance(to int64) {
	*a.closeTime = max(*a.closeTime, to-a.w.retention())
	if a.due(*a.closeTime) {
		a.sendClosed(&rec[K, V]{}, *a.closeTime)
	}
}

// add adds the record to its session, and merges sessions if the record bridges the gap between them.
func (a *sessionAggregate[K, V, A]) add(r *rec[K, V], closeTime int64) (added bool) {
	start, end := r.time, r.time
	var agg opt[A]
	if a.init != nil {
		agg = a.aggs.some(a.init())
	}
	gap := a.w.gap.Milliseconds()
	merged := a.state.find(r.key.v, r.time-gap, r.time+gap)
	// The result of a closed session is final, even if the store still has it.
	if meetsClosedSession := len(merged) > 0 && merged[0].end < closeTime; meetsClosedSession {
		a.task.drop()
		return false
	}
	for _, s := range merged {
		start, end = min(start, s.start), max(end, s.end)
		if agg.ok || a.init != nil {
			agg = a.aggs.some(a.merge(r.key.v, agg.v, s.value.v))
		} else {
			agg = s.value
		}
	}
	if end < closeTime {
		a.task.drop()
		return false
	}
	now, _ := a.step.apply(r.key.v, r.value.v, agg)
	if start != r.time || end != r.time {
		// The old sessions must stay if the new one cannot be stored.
		a.state.log.admit(layout.SessionKey(encode(a.state.keys, r.key), start, end), encode(a.state.values, now), r.time)
		if a.table.old { // the application's functions may have changed the old values in place
			merged = a.state.find(r.key.v, r.time-gap, r.time+gap)
		}
		for _, s := range merged {
			a.state.put(r.key.v, s.start, s.end, opt[A]{}, r.time)
			a.send(r, s.start, s.end, opt[A]{}, s.value)
		}
	}
	a.state.put(r.key.v, start, end, now, r.time)
	a.send(r, start, end, now, opt[A]{})
	return true
}

func (a *sessionAggregate[K, V, A]) send(r *rec[K, V], start, end int64, now, was opt[A]) {
	if a.enabled || a.state.cache.deferred(r.headers) {
		return
	}
	if !a.table.old {
		was = opt[A]{}
	}
	a.out.send(update[Windowed[K], A]{windowed(r.key.v, start, end), opt[change[A]]{change[A]{now, was, true}, true}, end, nil})
}

// sendClosed emits the results of the sessions that have closed since the last call.
func (a *sessionAggregate[K, V, A]) sendClosed(r *rec[K, V], closeTime int64) {
	for _, row := range a.state.findAll(max(0, a.emittedUntil()), closeTime-1) {
		a.out.send(update[Windowed[K], A]{windowed(row.key, row.start, row.end),
			opt[change[A]]{change[A]{row.value, opt[A]{}, true}, true}, row.end, r.headers})
	}
	a.task.emitted[a.store] = closeTime
}
