package streams

import (
	"time"

	"github.com/gregorhq/gregor/streams/serde"
)

// CountByWindow counts records by key and window (TimeWindowedKStream.count). Unlike [GroupedStream.Count], it also
// counts records with a null value, except in sliding windows.
func CountByWindow[K, V any](g *WindowedStream[K, V], counts WindowStore[K, int64], opts ...Option) *Table[Windowed[K], int64] {
	if counts.name == "" && counts.isSet() && g.w.sliding == nil {
		g.g.s.b.nextStoreName("KSTREAM-AGGREGATE-") // skip a generated name, as Java does
	}
	if counts.values == nil {
		counts.values = serde.Int64
	}
	return aggregateWindows(g, countStep[K, V](), counts, "KSTREAM-AGGREGATE-", opts)
}

// ReduceByWindow combines the values of each key and window with f (TimeWindowedKStream.reduce).
func ReduceByWindow[K, V any](g *WindowedStream[K, V], f func(agg, v V) V, results WindowStore[K, V], opts ...Option) *Table[Windowed[K], V] {
	if results.values == nil {
		results.values = g.g.s.values
	}
	return aggregateWindows(g, reduceStep[K](f), results, "KSTREAM-REDUCE-", opts)
}

// AggregateByWindow combines the values of each key and window into an aggregate, which starts as init()
// (TimeWindowedKStream.aggregate). Records with a null key are dropped, and so are records that arrive after the grace
// period of their window. Sliding windows also drop all records with a null value. Other windows drop them only if V
// cannot represent null.
func AggregateByWindow[K, V, A any](g *WindowedStream[K, V], init func() A, add func(k K, v V, agg A) A, results WindowStore[K, A], opts ...Option) *Table[Windowed[K], A] {
	return aggregateWindows(g, aggregateStep(init, add), results, "KSTREAM-AGGREGATE-", opts)
}

func aggregateWindows[K, V, A any](given *WindowedStream[K, V], s step[K, V, A], results WindowStore[K, A], prefix string, opts []Option) *Table[Windowed[K], A] {
	g, b := *given, given.g.s.b
	if results.keys == nil {
		results.keys = g.g.s.keys
	}
	if results.name == "" {
		results.name = b.nextStoreName(prefix)
	}
	g.w.segmentedExpiry = b.segmentedExpiry
	name := b.nodeName(optionsOf(opts).name, prefix)
	parent := g.g.parent(results.keys, results.name)
	results.addTo(b, results.name, "", g.w.retention(), g.w.extraRetention(), g.w.emitOnClose)
	table := &windowTable[K, A]{store: results.name}
	n := addWindowAggregate(b, name, parent, s, g.w, table)
	return &Table[Windowed[K], A]{b, n, windowedKeys(results.keys, g.w), results.values, table}
}

// AggregateCogroupByWindow aggregates the values of all grouped streams by key and time window
// (TimeWindowedCogroupedKStream.aggregate).
func AggregateCogroupByWindow[K, A any](c *CogroupedStream[K, A], w Windows, init func() A, results WindowStore[K, A], opts ...Option) *Table[Windowed[K], A] {
	return cogroupWindows(c, windowSpec{windows: w}, init, results, opts)
}

// AggregateCogroupBySlidingWindow aggregates the values of all grouped streams by key and sliding window
// (TimeWindowedCogroupedKStream.aggregate).
func AggregateCogroupBySlidingWindow[K, A any](c *CogroupedStream[K, A], w SlidingWindows, init func() A, results WindowStore[K, A], opts ...Option) *Table[Windowed[K], A] {
	return cogroupWindows(c, windowSpec{sliding: &w}, init, results, opts)
}

func cogroupWindows[K, A any](c *CogroupedStream[K, A], w windowSpec, init func() A, results WindowStore[K, A], opts []Option) *Table[Windowed[K], A] {
	w.check(c.b)
	if results.name == "" {
		results.name = c.b.nextStoreName(cogroupAggregate)
	}
	if results.keys == nil {
		results.keys = c.keys
	}
	w.segmentedExpiry = c.b.segmentedExpiry
	results.addTo(c.b, results.name, "", w.retention(), w.extraRetention(), false)
	table := &windowTable[K, A]{store: results.name}
	n := cogroup[K, Windowed[K]](c, results.keys, results.name, optionsOf(opts).name, func(p cogroupPart[K, A], name string, parent *node) *node {
		return p.window(name, parent, init, w, table)
	})
	return &Table[Windowed[K], A]{c.b, n, windowedKeys(results.keys, w), results.values, table}
}

// windowAggregate runs a window aggregation within a task.
type windowAggregate[K, V, A any] struct {
	closeEmitter
	step  step[K, V, A]
	w     windowSpec
	table *windowTable[K, A]
	state *typedWindows[K, A]
	nulls nulls[V]
	out   *forwarder[Windowed[K], change[A]]
	added bool // the current record is in a window
}

func addWindowAggregate[K, V, A any](b *Builder, name string, parent *node, s step[K, V, A], w windowSpec, table *windowTable[K, A]) *node {
	n := addNode(b, name, []*node{parent}, []string{table.store}, func(t *streamTask, out *forwarder[Windowed[K], change[A]]) func(*rec[K, V]) {
		state := stateOf[*typedWindows[K, A]](t, table.store)
		emitter := newCloseEmitter(t, table.store, w.emitOnClose, w.slack(), w.expiredUntil(state.rows.Oldest()))
		a := &windowAggregate[K, V, A]{closeEmitter: emitter, step: s, w: w, table: table, state: state, nulls: nullsOf[V](), out: out}
		t.deferredEmits = append(t.deferredEmits, func() { a.advance(-1) })
		a.startClock(timedOperator{advance: a.advance, earliestHeld: a.earliestHeld, longestHold: w.size() + w.finalAfter()})
		a.state.cache.setForwarder(out, &table.old)
		return a.process
	})
	b.stores[table.store].format.Windows, b.stores[table.store].windowSize = w.describe(), w.size()
	n.grace, n.hasGrace, n.windowSize = w.finalAfter(), true, w.size()
	n.acceptsLate, n.windows = new(w.grace()), w.windows
	if w.emitOnClose {
		n.delay, n.waitsForWindows = w.grace(), true
		n.holds = w.size() < maxRetention // an unlimited window never closes
	}
	return n
}

// expiredUntil returns the close time at which all windows are closed that start before the oldest one in their store.
func (w windowSpec) expiredUntil(oldestStart int64) int64 {
	return max(oldestStart+w.retention()-w.grace(), 0) - 1
}

func (a *windowAggregate[K, V, A]) earliestHeld() int64 {
	return a.heldFrom(a.w.earliestOpenStart(max(a.emittedUntil(), 0)))
}

func (a *windowAggregate[K, V, A]) process(r *rec[K, V]) {
	// As in Java, sliding windows drop null values. Other windows drop them only if V cannot represent null.
	if !r.key.ok || !r.value.ok && (a.w.sliding != nil || !a.nulls.nilable && !a.step.ignoresValue) {
		a.task.drop()
		return
	}
	a.state.log.admit(nil, nil, r.time) // a timestamp that cannot be stored must not close windows
	closeTime := max(*a.closeTime, a.clock.observe(r.time)-a.w.grace())
	closeTime = max(closeTime, a.w.expiredUntil(a.state.rows.Oldest())) // in a cogroup, other inputs move the store's time too
	*a.closeTime = closeTime
	if !a.w.segmentedExpiry && a.due(closeTime) { // emit first: adding r may expire windows
		a.sendClosed(r, closeTime)
	}
	a.added = false
	dropped := a.task.dropped
	a.add(r, closeTime)
	isLate := !a.added && a.task.dropped > dropped
	if a.w.segmentedExpiry && a.due(closeTime) {
		a.sendClosed(r, closeTime)
	}
	if isLate {
		a.task.late()
	}
}

func (a *windowAggregate[K, V, A]) advance(to int64) {
	*a.closeTime = max(*a.closeTime, to-a.w.grace())
	if a.due(*a.closeTime) {
		a.sendClosed(&rec[K, V]{}, *a.closeTime)
	}
}

// add adds the record to its windows.
func (a *windowAggregate[K, V, A]) add(r *rec[K, V], closeTime int64) {
	if a.w.sliding != nil {
		a.slide(r, closeTime)
		return
	}
	for s, e := range a.w.windows.WindowsFor(time.UnixMilli(r.time)) {
		start, end := s.UnixMilli(), e.UnixMilli()
		if end <= closeTime {
			a.task.drop()
			continue
		}
		a.update(r, start, end, a.state.get(r.key.v, start), closeTime)
	}
}

// update adds the record to a window. The before argument is the window's current aggregate.
func (a *windowAggregate[K, V, A]) update(r *rec[K, V], start, end int64, before timestamped[A], closeTime int64) {
	if a.w.sliding != nil && end < closeTime {
		a.task.drop()
		return
	}
	a.added = true
	at := r.time
	if before.ok {
		at = max(at, before.time)
	}
	now, was := a.step.apply(r.key.v, r.value.v, before.opt)
	a.put(r, start, end, timestamped[A]{now, at}, was)
}

func (a *windowAggregate[K, V, A]) put(r *rec[K, V], start, end int64, row timestamped[A], was opt[A]) {
	a.state.put(r.key.v, start, end, row, r.time)
	if a.w.emitOnClose || a.state.cache.deferred(r.headers) {
		return
	}
	if !a.table.old {
		was = opt[A]{}
	}
	a.out.send(update[Windowed[K], A]{windowed(r.key.v, start, end), opt[change[A]]{change[A]{row.opt, was, true}, true}, row.time, r.headers})
}

// sendClosed emits the results of the windows that have closed since the last call.
func (a *windowAggregate[K, V, A]) sendClosed(r *rec[K, V], closeTime int64) {
	from, sent := int64(0), a.emittedUntil()
	if sent >= 0 {
		from = max(0, sent-a.w.size())
	}
	for _, row := range a.state.fetchAll(from, closeTime) {
		end := a.w.windowEnd(row.start)
		if !a.w.closed(end, closeTime) || sent >= 0 && a.w.closed(end, sent) {
			continue
		}
		a.out.send(update[Windowed[K], A]{windowed(row.key, row.start, end),
			opt[change[A]]{change[A]{row.row.opt, opt[A]{}, true}, true}, row.row.time, r.headers})
	}
	a.task.emitted[a.store] = closeTime
}
