package streams

import (
	"strconv"

	"github.com/gregorhq/gregor/streams/serde"
)

// A CogroupedStream combines several grouped streams, which are aggregated into one table (Java's CogroupedKStream,
// KIP-150).
type CogroupedStream[K, A any] struct {
	b     *Builder
	keys  serde.Serde[K]
	parts []cogroupPart[K, A]
}

// cogroupPart is one of the grouped streams. It consists of closures, so that the stream's value type need not be a
// type parameter.
type cogroupPart[K, A any] struct {
	parent  func(keys serde.Serde[K], store string) *node
	plain   func(name string, parent *node, init func() A, table *storedTable[K, A]) *node
	window  func(name string, parent *node, init func() A, w windowSpec, table *windowTable[K, A]) *node
	session func(name string, parent *node, init func() A, merge func(K, A, A) A, w SessionWindows, table *sessionTable[K, A]) *node
}

// Cogroup starts a CogroupedStream with its first grouped stream (KGroupedStream.cogroup). The add function folds a
// value from this stream into the aggregate.
func Cogroup[K, V, A any](g *GroupedStream[K, V], add func(k K, v V, agg A) A) *CogroupedStream[K, A] {
	return CogroupWith(&CogroupedStream[K, A]{b: g.s.b, keys: g.s.keys}, g, add)
}

// CogroupWith adds a grouped stream to a CogroupedStream (CogroupedKStream.cogroup). The add function folds a value
// from this stream into the aggregate.
func CogroupWith[K, V, A any](c *CogroupedStream[K, A], g *GroupedStream[K, V], add func(k K, v V, agg A) A) *CogroupedStream[K, A] {
	part := cogroupPart[K, A]{
		parent: g.parent,
		plain: func(name string, parent *node, init func() A, table *storedTable[K, A]) *node {
			return addAggregate(g.s.b, name, parent, aggregateStep(init, add), table)
		},
		window: func(name string, parent *node, init func() A, w windowSpec, table *windowTable[K, A]) *node {
			return addWindowAggregate(g.s.b, name, parent, aggregateStep(init, add), w, table)
		},
		session: func(name string, parent *node, init func() A, merge func(K, A, A) A, w SessionWindows, table *sessionTable[K, A]) *node {
			return addSessionAggregate(g.s.b, name, parent, init, aggregateStep(init, add), merge, w, false, table)
		},
	}
	return &CogroupedStream[K, A]{b: c.b, keys: c.keys, parts: append(c.parts[:len(c.parts):len(c.parts)], part)}
}

// Aggregate aggregates the values of all grouped streams by key (CogroupedKStream.aggregate).
func (c *CogroupedStream[K, A]) Aggregate(init func() A, results KVStore[K, A], opts ...Option) *Table[K, A] {
	if results.name == "" {
		results.name = c.b.nextStoreName(cogroupAggregate)
	}
	if results.keys == nil {
		results.keys = c.keys
	}
	results.addTo(c.b, results.name, "")
	table := &storedTable[K, A]{store: results.name, isVersioned: results.storeOptions.versioned}
	n := cogroup[K, K](c, results.keys, results.name, optionsOf(opts).name, func(p cogroupPart[K, A], name string, parent *node) *node {
		return p.plain(name, parent, init, table)
	})
	return &Table[K, A]{c.b, n, results.keys, results.values, table}
}

// cogroup adds an aggregation node for each stream, and a node that merges their results.
func cogroup[K, KR, A any](c *CogroupedStream[K, A], keys serde.Serde[K], store, given string, add func(p cogroupPart[K, A], name string, parent *node) *node) *node {
	var parents, nodes []*node
	for _, p := range c.parts {
		parents = append(parents, p.parent(keys, store))
	}
	for i, p := range c.parts {
		name := c.b.nodeNameWithSuffix(given, "-cogroup-agg-"+strconv.Itoa(i), cogroupAggregate)
		nodes = append(nodes, add(p, name, parents[i]))
		nodes[i].sharesStores = true
	}
	c.b.requireCopartitioning(parents...)
	name := c.b.nodeNameWithSuffix(given, "-cogroup-merge", cogroupMerge)
	return addNode(c.b, name, nodes, nil, func(t *streamTask, out *forwarder[KR, change[A]]) func(*update[KR, A]) {
		return out.forward
	})
}
