package streams

import (
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/streams/serde"
)

// derivedTable is a table that is computed row by row from its parent. It is materialized only if the operator was
// given a named KVStore.
type derivedTable[K, V, V2 any] struct {
	parent      *Table[K, V]
	node        *node
	store       string // "" if rows are computed on demand
	isVersioned bool
	compute     func(t *streamTask, at *nodeInstance) func(K, opt[V]) opt[V2]
	old         bool // downstream nodes need old values
}

func (d *derivedTable[K, V, V2]) sendOldValues(force bool) bool {
	if d.store != "" || d.parent.impl.sendOldValues(force) {
		d.old = true
	}
	return d.old
}

func (d *derivedTable[K, V, V2]) versioned() bool {
	if d.store != "" {
		return d.isVersioned
	}
	return d.parent.impl.versioned()
}

func (d *derivedTable[K, V, V2]) getterSupplier() getterSupplier[K, V2] {
	if d.store != "" {
		return getterSupplier[K, V2]{[]string{d.store}, func(t *streamTask) getter[K, V2] { return stateOf[*typedKV[K, V2]](t, d.store) }}
	}
	parent := d.parent.impl.getterSupplier()
	return getterSupplier[K, V2]{slices.Concat(parent.stores, d.node.stores), func(t *streamTask) getter[K, V2] {
		return computedGetter[K, V, V2]{parent.open(t), d.compute(t, &nodeInstance{task: t, node: d.node})}
	}}
}

// computedGetter computes rows from those of another table.
type computedGetter[K, V, V2 any] struct {
	of      getter[K, V]
	compute func(K, opt[V]) opt[V2]
}

func (c computedGetter[K, V, V2]) get(key K) timestamped[V2] { return c.row(key, c.of.get(key)) }
func (c computedGetter[K, V, V2]) asOf(key K, time int64) timestamped[V2] {
	return c.row(key, c.of.asOf(key, time))
}
func (c computedGetter[K, V, V2]) isVersioned() bool { return c.of.isVersioned() }
func (c computedGetter[K, V, V2]) row(key K, r timestamped[V]) timestamped[V2] {
	v := c.compute(key, r.opt)
	if !v.ok {
		return timestamped[V2]{}
	}
	return timestamped[V2]{v, r.time}
}

// deriveTable adds the node of a derived table. skipEmpty drops updates to rows that neither existed before nor exist
// now.
func deriveTable[K, V, V2 any](t *Table[K, V], o options, prefix string, values serde.Serde[V2], skipEmpty bool,
	compute func(t *streamTask, at *nodeInstance) func(K, opt[V]) opt[V2]) *Table[K, V2] {
	d := &derivedTable[K, V, V2]{parent: t, compute: compute}
	keys := t.keys
	handle, given := storeOption[K, V2](t.b, o)
	if given {
		// If the store has no name, Java does not materialize the table, but still advances the counter for generated
		// names.
		d.store, d.isVersioned = handle.name, handle.storeOptions.versioned
		if d.store == "" {
			t.b.nextStoreName(prefix)
		}
		if handle.keys == nil {
			handle.keys = t.keys
		}
		if handle.values == nil {
			handle.values = values
		}
		keys, values = handle.keys, handle.values
	}
	name := t.b.nodeName(o.name, prefix)
	if d.store != "" {
		handle.addTo(t.b, d.store, "")
	}
	// With old values, the node can drop deletions of rows that did not exist. If the parent would have to be
	// materialized to provide old values, the node works without them, and forwards these deletions.
	if skipEmpty {
		d.old = t.impl.sendOldValues(false)
	}
	d.node = addNode(t.b, name, []*node{t.node}, nil, func(task *streamTask, out *forwarder[K, change[V2]]) func(*update[K, V]) {
		row := derivedRows[K, V, V2]{table: d, compute: compute(task, &nodeInstance{task: task, node: d.node}), out: out, skipEmpty: skipEmpty}
		if d.store != "" {
			row.state = stateOf[*typedKV[K, V2]](task, d.store)
			row.state.cache.setForwarder(out, &d.old)
		}
		return row.process
	})
	if d.store != "" {
		d.node.connect(d.store)
	}
	return &Table[K, V2]{t.b, d.node, keys, values, d}
}

// derivedRows maintains a derived table within a task.
type derivedRows[K, V, V2 any] struct {
	table     *derivedTable[K, V, V2]
	compute   func(K, opt[V]) opt[V2]
	state     *typedKV[K, V2] // nil if the table is not materialized
	out       *forwarder[K, change[V2]]
	skipEmpty bool
}

func (d derivedRows[K, V, V2]) process(r *update[K, V]) {
	c := r.value.v
	now, latest := d.compute(r.key.v, c.new), c.latest
	var was opt[V2]
	switch {
	case !d.table.old:
	case d.state != nil:
		was = d.state.get(r.key.v).opt
	default:
		was = d.compute(r.key.v, c.old)
	}
	if d.skipEmpty && d.table.old && !now.ok && !was.ok && !d.table.parent.impl.versioned() {
		return // deleting a missing row matters only in a versioned table, where it supersedes an earlier version
	}
	if d.state != nil {
		var kept bool
		if kept, latest = d.state.put(r.key.v, now, r.time, r.time); !kept || d.state.cache.deferred(r.headers) {
			return
		}
	}
	d.out.send(updateOf(r, now, was, latest, r.time))
}

// stateless turns a function that needs no stores into a compute function for deriveTable.
func stateless[K, V, V2 any](f func(K, opt[V]) opt[V2]) func(*streamTask, *nodeInstance) func(K, opt[V]) opt[V2] {
	return func(*streamTask, *nodeInstance) func(K, opt[V]) opt[V2] { return f }
}

// Filter keeps the rows for which f returns true (KTable.filter). A row is deleted when f no longer returns true for
// it.
func (t *Table[K, V]) Filter(f func(K, V) bool, opts ...Option) *Table[K, V] {
	return t.filter(f, true, opts)
}

// FilterNot keeps the rows for which f returns false (KTable.filterNot).
func (t *Table[K, V]) FilterNot(f func(K, V) bool, opts ...Option) *Table[K, V] {
	return t.filter(f, false, opts)
}

func (t *Table[K, V]) filter(f func(K, V) bool, want bool, opts []Option) *Table[K, V] {
	return deriveTable(t, optionsOf(opts), "KTABLE-FILTER-", t.values, true, stateless(func(k K, v opt[V]) opt[V] {
		if v.ok && f(k, v.v) == want {
			return v
		}
		return opt[V]{}
	}))
}

// MapTableValues replaces the value of each row (KTable.mapValues).
func MapTableValues[K, V, V2 any](t *Table[K, V], f func(K, V) V2, opts ...Option) *Table[K, V2] {
	nulls := nullsOf[V2]()
	return deriveTable(t, optionsOf(opts), "KTABLE-MAPVALUES-", nil, false, stateless(func(k K, v opt[V]) opt[V2] {
		if !v.ok {
			return opt[V2]{}
		}
		return nulls.some(f(k, v.v))
	}))
}

// A ValueTransformer computes the rows of a table from those of another table and from stores (Java's
// ValueTransformerWithKey).
type ValueTransformer[K, V, V2 any] interface {
	// Init is called once for each task. Open stores and schedule punctuations here. The context cannot forward
	// records.
	Init(c *ProcessorContext[K, V2]) error
	// Transform returns the new value of a row. A nil row, or a nil result, means that the row does not exist.
	Transform(key K, row *V) (*V2, error)
}

// TransformTableValues replaces the value of each row with the result of a [ValueTransformer] (KTable.transformValues).
// Connect stores with the [WithStores] option. If the table is not materialized, each operator that looks up its rows
// has its own ValueTransformer, which recomputes the row on every lookup.
func TransformTableValues[K, V, V2 any](t *Table[K, V], supplier func() ValueTransformer[K, V, V2], opts ...Option) *Table[K, V2] {
	nulls, o := nullsOf[V2](), optionsOf(opts)
	table := deriveTable(t, o, "KTABLE-TRANSFORMVALUES-", nil, false, func(task *streamTask, at *nodeInstance) func(K, opt[V]) opt[V2] {
		nowhere := func(*rec[K, V2]) {
			must(fmt.Errorf("streams: value transformer %s cannot forward records", at.node.name))
		}
		p := supplier()
		must(p.Init(&ProcessorContext[K, V2]{at: at, forward: nowhere, child: func(_ string, r *rec[K, V2]) error { nowhere(r); return nil },
			keys: nullsOf[K](), values: nulls}))
		return func(k K, v opt[V]) opt[V2] {
			row, err := p.Transform(k, v.pointer())
			must(err)
			if row == nil {
				return opt[V2]{}
			}
			return nulls.some(*row)
		}
	})
	for _, h := range o.stores {
		table.node.connect(h.define(t.b, table.node.position))
	}
	return table
}

// WithSerdes sets the serdes of the table's keys and values. It is needed after an operator that introduced a type
// without a default serde, if a later operator writes the rows to a topic or store.
func (t *Table[K, V]) WithSerdes(keys serde.Serde[K], values serde.Serde[V]) *Table[K, V] {
	c := *t
	c.keys, c.values = keys, values
	return &c
}

// ToStream returns the stream of the table's updates (KTable.toStream). A deleted row becomes a record with a null
// value.
func (t *Table[K, V]) ToStream(opts ...Option) *Stream[K, V] {
	name := t.b.nodeName(optionsOf(opts).name, "KTABLE-TOSTREAM-")
	return t.toStream(name)
}

func (t *Table[K, V]) toStream(name string) *Stream[K, V] {
	n := addNode(t.b, name, []*node{t.node}, nil, func(_ *streamTask, out *forwarder[K, V]) func(*update[K, V]) {
		return func(r *update[K, V]) { out.send(withValue(r, r.value.v.new)) }
	})
	return &Stream[K, V]{b: t.b, node: n, keys: t.keys, values: t.values}
}

// ToStreamWithKey is like [Table.ToStream], but also replaces the keys (KTable.toStream with a KeyValueMapper). f does
// not receive the value, because deletions have none.
func ToStreamWithKey[K, V, K2 any](t *Table[K, V], f func(K) K2, opts ...Option) *Stream[K2, V] {
	s := t.toStream(t.b.nodeName(optionsOf(opts).name, "KTABLE-TOSTREAM-"))
	return derive(s, t.b.nextName("KSTREAM-KEY-SELECT-"), nil, s.values, true, func(_ *streamTask, out *forwarder[K2, V]) func(*rec[K, V]) {
		keys := nullsOf[K2]()
		return func(r *rec[K, V]) {
			out.send(rec[K2, V]{keys.some(f(r.key.v)), r.value, r.time, r.headers})
		}
	})
}
