package streams

import (
	"github.com/gregorhq/gregor/streams/serde"
)

// A GroupedStream is a stream grouped by key, ready to be aggregated (Java's KGroupedStream).
type GroupedStream[K, V any] struct {
	s          *Stream[K, V]
	name       string
	through    *node // the repartition topic, if the application has named it; all aggregations then share it
	partitions int
}

// GroupByKey groups the stream by its keys (KStream.groupByKey). If an earlier operator may have changed the keys, the
// stream is repartitioned first. The repartition topic takes its name from the [WithName] option if given, and
// otherwise from the store.
func (s *Stream[K, V]) GroupByKey(opts ...Option) *GroupedStream[K, V] {
	o := optionsOf(opts)
	return &GroupedStream[K, V]{s: s, name: o.name, partitions: o.partitions}
}

// GroupBy groups the stream by the keys that f returns (KStream.groupBy). The stream is repartitioned.
func GroupBy[K, V, K2 any](s *Stream[K, V], f func(K, V) K2, opts ...Option) *GroupedStream[K2, V] {
	o := optionsOf(opts)
	return &GroupedStream[K2, V]{s: selectKey(s, s.b.nodeNameWithSuffix(o.name, "", "KSTREAM-KEY-SELECT-"), f), name: o.name, partitions: o.partitions}
}

// WithSerdes sets the serdes of keys and values in the repartition topic.
func (g *GroupedStream[K, V]) WithSerdes(keys serde.Serde[K], values serde.Serde[V]) *GroupedStream[K, V] {
	c := *g
	c.s = g.s.WithSerdes(keys, values)
	return &c
}

// parent returns the node whose records an aggregation processes. It adds a repartition topic if necessary.
func (g *GroupedStream[K, V]) parent(keys serde.Serde[K], storeName string) *node {
	if !g.s.rekeyed {
		return g.s.node
	}
	if g.through != nil {
		for range 3 { // Java generates names for a sink, a filter and a source here
			g.s.b.nextName("")
		}
		return g.through
	}
	p := repartitionSpec[K, V]{keys: g.s.keys, values: g.s.values, partitions: g.partitions}
	if p.keys == nil {
		p.keys = keys
	}
	prefix := g.name
	if prefix == "" {
		prefix = storeName
	}
	n := p.through(g.s.b, g.s.node, prefix)
	if g.name != "" {
		g.through = n
	}
	return n
}

// step adds a value to an aggregate. Its apply function returns the new aggregate, and also the old aggregate, which
// downstream nodes may need.
type step[K, V, A any] struct {
	apply func(k K, v V, old opt[A]) (now, was opt[A])
	// ignoresValue is set for counts. Unlike other aggregations, counts over time windows and sessions include records
	// with a null value.
	ignoresValue bool
}

func aggregateStep[K, V, A any](init func() A, add func(K, V, A) A) step[K, V, A] {
	nulls := nullsOf[A]()
	return step[K, V, A]{apply: func(k K, v V, old opt[A]) (now, was opt[A]) {
		if !old.ok {
			old = nulls.some(init())
		}
		return nulls.some(add(k, v, old.v)), old
	}}
}

func countStep[K, V any]() step[K, V, int64] {
	s := aggregateStep(func() int64 { return 0 }, func(_ K, _ V, n int64) int64 { return n + 1 })
	s.ignoresValue = true
	return s
}

func reduceStep[K, V any](f func(V, V) V) step[K, V, V] {
	nulls := nullsOf[V]()
	return step[K, V, V]{apply: func(_ K, v V, old opt[V]) (now, was opt[V]) {
		if !old.ok {
			return nulls.some(v), old
		}
		return nulls.some(f(old.v, v)), old
	}}
}

// Count counts records by key (KGroupedStream.count). It does not count records with a null value. If counts is the
// zero KVStore, the counts are kept in a store with a generated name.
func (g *GroupedStream[K, V]) Count(counts KVStore[K, int64], opts ...Option) *Table[K, int64] {
	if counts.name == "" && counts.isSet() {
		g.s.b.nextStoreName("KSTREAM-AGGREGATE-") // Java generates an extra name here, which shifts later names
	}
	if counts.values == nil {
		counts.values = serde.Int64
	}
	return aggregate(g, countStep[K, V](), counts, "KSTREAM-AGGREGATE-", opts)
}

// Reduce combines the values of each key with f (KGroupedStream.reduce). A key's first value becomes its initial
// result.
func (g *GroupedStream[K, V]) Reduce(f func(agg, v V) V, results KVStore[K, V], opts ...Option) *Table[K, V] {
	if results.values == nil {
		results.values = g.s.values
	}
	return aggregate(g, reduceStep[K](f), results, "KSTREAM-REDUCE-", opts)
}

// Aggregate combines the values of each key into an aggregate, which starts as init() (KGroupedStream.aggregate).
// Records with a null key or value are dropped. If add returns nil, the row is deleted. The timestamp of a result is
// the highest timestamp of its records.
func Aggregate[K, V, A any](g *GroupedStream[K, V], init func() A, add func(k K, v V, agg A) A, results KVStore[K, A], opts ...Option) *Table[K, A] {
	return aggregate(g, aggregateStep(init, add), results, "KSTREAM-AGGREGATE-", opts)
}

func aggregate[K, V, A any](g *GroupedStream[K, V], s step[K, V, A], results KVStore[K, A], prefix string, opts []Option) *Table[K, A] {
	b := g.s.b
	if results.keys == nil {
		results.keys = g.s.keys
	}
	if results.name == "" {
		results.name = b.nextStoreName(prefix)
	}
	name := b.nodeName(optionsOf(opts).name, prefix)
	parent := g.parent(results.keys, results.name)
	results.addTo(b, results.name, "")
	table := &storedTable[K, A]{store: results.name, isVersioned: results.storeOptions.versioned}
	n := addAggregate(b, name, parent, s, table)
	return &Table[K, A]{b, n, results.keys, results.values, table}
}

func addAggregate[K, V, A any](b *Builder, name string, parent *node, s step[K, V, A], table *storedTable[K, A]) *node {
	return addNode(b, name, []*node{parent}, []string{table.store}, func(t *streamTask, out *forwarder[K, change[A]]) func(*rec[K, V]) {
		state := stateOf[*typedKV[K, A]](t, table.store)
		state.cache.setForwarder(out, &table.old)
		return func(r *rec[K, V]) {
			if !r.key.ok || !r.value.ok {
				t.drop()
				return
			}
			before := state.get(r.key.v)
			time := r.time
			if before.ok {
				time = max(time, before.time)
			}
			now, was := s.apply(r.key.v, r.value.v, before.opt)
			kept, latest := state.put(r.key.v, now, time, r.time)
			if !kept || state.cache.deferred(r.headers) {
				return
			}
			if !table.old {
				was = opt[A]{}
			}
			out.send(updateOf(r, now, was, latest, time))
		}
	})
}

const (
	cogroupAggregate = "COGROUPKSTREAM-AGGREGATE-"
	cogroupMerge     = "COGROUPKSTREAM-MERGE-"
)
