package streams

import (
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/serde"
)

// A GroupedTable is a table grouped by new keys, ready to be aggregated (Java's KGroupedTable). When a row changes, its
// old value is subtracted from its old group, and its new value is added to its new group. Aggregations therefore need
// two functions: one that adds a value, and one that subtracts a value.
type GroupedTable[K, V any] struct {
	b          *Builder
	node       *node
	keys       serde.Serde[K]
	values     serde.Serde[V]
	name       string
	partitions int
}

// GroupTableBy groups the rows of a table by new keys and values (KTable.groupBy). Rows for which f returns a null key
// or value belong to no group.
func GroupTableBy[K, V, K2, V2 any](t *Table[K, V], f func(K, V) (K2, V2), opts ...Option) *GroupedTable[K2, V2] {
	o := optionsOf(opts)
	t.impl.sendOldValues(true)
	name := t.b.nodeNameWithSuffix(o.name, "", "KTABLE-SELECT-")
	history := t.impl.versioned()
	n := addNode(t.b, name, []*node{t.node}, nil, func(task *streamTask, out *forwarder[K2, change[V2]]) func(*update[K, V]) {
		keys, values := nullsOf[K2](), nullsOf[V2]()
		pair := func(k K, v opt[V]) (opt[K2], opt[V2]) {
			if !v.ok {
				return opt[K2]{}, opt[V2]{}
			}
			k2, v2 := f(k, v.v)
			return keys.some(k2), values.some(v2)
		}
		return func(r *update[K, V]) {
			c := r.value.v
			if history && !c.latest {
				task.drop() // out-of-order update to a versioned table (KIP-914)
				return
			}
			newKey, newValue := pair(r.key.v, c.new)
			oldKey, oldValue := pair(r.key.v, c.old)
			send := func(k opt[K2], now, was opt[V2]) {
				out.send(update[K2, V2]{k, opt[change[V2]]{change[V2]{now, was, c.latest}, true}, r.time, r.headers})
			}
			hasNew, hasOld := newKey.ok && newValue.ok, oldKey.ok && oldValue.ok
			// If the key stays the same, one record carries both values. The keys are compared as Go values, because
			// they are encoded only when they are written to the repartition topic.
			switch {
			case hasNew && hasOld && equalKeys(newKey.v, oldKey.v):
				send(newKey, newValue, oldValue)
			default:
				if hasOld {
					send(oldKey, opt[V2]{}, oldValue)
				}
				if hasNew {
					send(newKey, newValue, opt[V2]{})
				}
			}
		}
	})
	return &GroupedTable[K2, V2]{b: t.b, node: n, name: o.name, partitions: o.partitions}
}

// WithSerdes sets the serdes of keys and values in the repartition topic.
func (g *GroupedTable[K, V]) WithSerdes(keys serde.Serde[K], values serde.Serde[V]) *GroupedTable[K, V] {
	c := *g
	c.keys, c.values = keys, values
	return &c
}

// tableStep contains the functions that add a value to an aggregate and subtract a value from it.
type tableStep[K, V, A any] struct {
	add      func(k K, v V, agg opt[A]) opt[A]
	subtract func(k K, v V, agg opt[A]) opt[A]
}

const tableAggregate, tableReduce = "KTABLE-AGGREGATE-", "KTABLE-REDUCE-"

// Count counts the rows in each group (KGroupedTable.count).
func (g *GroupedTable[K, V]) Count(counts KVStore[K, int64], opts ...Option) *Table[K, int64] {
	if counts.values == nil {
		counts.values = serde.Int64
	}
	return AggregateTable(g, func() int64 { return 0 },
		func(_ K, _ V, n int64) int64 { return n + 1 },
		func(_ K, _ V, n int64) int64 { return n - 1 }, counts, opts...)
}

// Reduce combines the values of each group (KGroupedTable.reduce). The add function adds a value to the result, and the
// subtract function removes one.
func (g *GroupedTable[K, V]) Reduce(add, subtract func(agg, v V) V, results KVStore[K, V], opts ...Option) *Table[K, V] {
	if results.values == nil {
		results.values = g.values
	}
	nulls := nullsOf[V]()
	return aggregateTable(g, tableStep[K, V, V]{
		add: func(_ K, v V, agg opt[V]) opt[V] {
			if !agg.ok {
				return nulls.some(v)
			}
			return nulls.some(add(agg.v, v))
		},
		subtract: func(_ K, v V, agg opt[V]) opt[V] { return nulls.some(subtract(agg.v, v)) },
	}, results, tableReduce, opts)
}

// AggregateTable combines the values of each group into an aggregate, which starts as init() (KGroupedTable.aggregate).
// The add function adds a value to the aggregate, and the subtract function removes one.
func AggregateTable[K, V, A any](g *GroupedTable[K, V], init func() A, add, subtract func(k K, v V, agg A) A,
	results KVStore[K, A], opts ...Option) *Table[K, A] {
	nulls := nullsOf[A]()
	return aggregateTable(g, tableStep[K, V, A]{
		add: func(k K, v V, agg opt[A]) opt[A] {
			if !agg.ok {
				agg = nulls.some(init())
			}
			return nulls.some(add(k, v, agg.v))
		},
		subtract: func(k K, v V, agg opt[A]) opt[A] { return nulls.some(subtract(k, v, agg.v)) },
	}, results, tableAggregate, opts)
}

func aggregateTable[K, V, A any](g *GroupedTable[K, V], s tableStep[K, V, A], results KVStore[K, A], prefix string, opts []Option) *Table[K, A] {
	b := g.b
	if results.keys == nil {
		results.keys = g.keys
	}
	if results.name == "" {
		results.name = b.nextStoreName(tableAggregate) // also for Reduce, as in Java
	}
	given := optionsOf(opts).name
	sink, source := b.nodeNameWithSuffix(given, "-sink", "KSTREAM-SINK-"), b.nodeNameWithSuffix(given, "-source", "KSTREAM-SOURCE-")
	name := b.nodeName(given, prefix)
	prefixed := g.name
	if prefixed == "" {
		prefixed = results.name
	}
	parent := g.through(sink, source, prefixed+"-repartition", results.keys)
	results.addTo(b, results.name, "")
	table := &storedTable[K, A]{store: results.name, isVersioned: results.storeOptions.versioned}
	n := addNode(b, name, []*node{parent}, []string{table.store}, func(t *streamTask, out *forwarder[K, change[A]]) func(*update[K, V]) {
		state := stateOf[*typedKV[K, A]](t, table.store)
		state.cache.setForwarder(out, &table.old)
		return func(r *update[K, V]) {
			before := state.get(r.key.v)
			now, time := before.opt, r.time
			if before.ok {
				time = max(time, before.time)
			}
			c := r.value.v
			if c.old.ok && before.ok {
				now = s.subtract(r.key.v, c.old.v, now)
			} else if !c.new.ok {
				time = r.time
			}
			if c.new.ok {
				now = s.add(r.key.v, c.new.v, now)
			}
			kept, latest := state.put(r.key.v, now, time, r.time)
			if !kept || state.cache.deferred(r.headers) {
				return
			}
			was := before.opt
			if !table.old {
				was = opt[A]{}
			}
			out.send(updateOf(r, now, was, latest, time))
		}
	})
	return &Table[K, A]{b, n, results.keys, results.values, table}
}

// through adds a repartition topic whose records carry the old and the new value, and returns the source node that
// reads from that topic. It uses the given key serde if g does not have one yet.
func (g *GroupedTable[K, V]) through(sink, source, topic string, keys serde.Serde[K]) *node {
	if g.keys == nil {
		g.keys = keys
	}
	ks, vs := requireSerde(g.b, g.keys, "the repartition topic "+topic), requireSerde(g.b, g.values, "the repartition topic "+topic)
	nulls := nullsOf[V]()
	changes := serde.New(nil, func(b []byte) (c change[V], err error) {
		now, was, err := layout.ParseChange(b)
		if err != nil {
			return c, err
		}
		return change[V]{decode(vs, nulls, now), decode(vs, nulls, was), true}, nil
	})
	t := Topic[K, change[V]]{name: topic, keys: ks, values: serde.WithFormat(changes, serde.FormatOf(vs))}
	n := addInternalTopic(g.b, []*node{g.node}, sink, source, t, g.partitions, func(r *update[K, V]) (key, value []byte, partition int32) {
		value, err := layout.Change(encode(vs, r.value.v.new), encode(vs, r.value.v.old))
		must(err)
		return encode(ks, r.key), value, -1
	})
	n.carriesChanges = true
	return n
}
