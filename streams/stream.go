package streams

import (
	"fmt"
	"io"

	"github.com/gregorhq/gregor/streams/serde"
)

// A Stream is an unbounded sequence of records, each of which is an independent event (Java's KStream).
//
// If V cannot represent null, operators do not call your functions for records with a null value. Operators that change
// the key, such as [Map] and [SelectKey], drop such a record. Operators that keep the key, such as [MapValues] and
// [Stream.Filter], forward it. See the package documentation.
type Stream[K, V any] struct {
	b       *Builder
	node    *node
	keys    serde.Serde[K] // nil if an operator introduced a new type
	values  serde.Serde[V]
	rekeyed bool // the keys may have changed, so operators that group or join by key must repartition first
}

// WithSerdes sets the serdes of the stream's keys and values. It is needed after an operator that introduced a type
// without a default serde, if a later operator writes the records to a topic or store.
func (s *Stream[K, V]) WithSerdes(keys serde.Serde[K], values serde.Serde[V]) *Stream[K, V] {
	c := *s
	c.keys, c.values = keys, values
	return &c
}

// Filter keeps the records for which f returns true (KStream.filter).
func (s *Stream[K, V]) Filter(f func(K, V) bool, opts ...Option) *Stream[K, V] {
	return s.filter(f, true, opts)
}

// FilterNot keeps the records for which f returns false (KStream.filterNot).
func (s *Stream[K, V]) FilterNot(f func(K, V) bool, opts ...Option) *Stream[K, V] {
	return s.filter(f, false, opts)
}

func (s *Stream[K, V]) filter(f func(K, V) bool, want bool, opts []Option) *Stream[K, V] {
	name := s.b.nodeName(optionsOf(opts).name, "KSTREAM-FILTER-")
	next := derive(s, name, s.keys, s.values, s.rekeyed, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		nulls := nullsOf[V]()
		return func(r *rec[K, V]) {
			if !nulls.canShow(r.value) || f(r.key.v, r.value.v) == want {
				out.forward(r)
			}
		}
	})
	next.node.isFilter = true
	return next
}

// Peek calls f for each record and forwards the record unchanged (KStream.peek).
func (s *Stream[K, V]) Peek(f func(K, V), opts ...Option) *Stream[K, V] {
	name := s.b.nodeName(optionsOf(opts).name, "KSTREAM-PEEK-")
	next := derive(s, name, s.keys, s.values, s.rekeyed, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		nulls := nullsOf[V]()
		return func(r *rec[K, V]) {
			if nulls.canShow(r.value) {
				f(r.key.v, r.value.v)
			}
			out.forward(r)
		}
	})
	next.node.isFilter = true
	return next
}

// ForEach calls f for each record (KStream.foreach). After a crash it may call f again for the same records.
func (s *Stream[K, V]) ForEach(f func(K, V), opts ...Option) {
	s.forEach(s.b.nodeName(optionsOf(opts).name, "KSTREAM-FOREACH-"), f)
}

// Print writes each record to w as a line of the form "[label]: key, value" (KStream.print).
func (s *Stream[K, V]) Print(w io.Writer, label string, opts ...Option) {
	s.forEach(s.b.nodeName(optionsOf(opts).name, "KSTREAM-PRINTER-"), func(k K, v V) {
		_, err := fmt.Fprintf(w, "[%s]: %v, %v\n", label, k, v)
		must(err)
	})
}

func (s *Stream[K, V]) forEach(name string, f func(K, V)) {
	addNode(s.b, name, []*node{s.node}, nil, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		nulls := nullsOf[V]()
		return func(r *rec[K, V]) {
			if nulls.canShow(r.value) {
				f(r.key.v, r.value.v)
			}
		}
	})
}

// Merge returns a stream with the records of both streams, in no particular order (KStream.merge).
func (s *Stream[K, V]) Merge(other *Stream[K, V], opts ...Option) *Stream[K, V] {
	name := s.b.nodeName(optionsOf(opts).name, "KSTREAM-MERGE-")
	n := addNode(s.b, name, []*node{s.node, other.node}, nil, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		return out.forward
	})
	return &Stream[K, V]{b: s.b, node: n, keys: s.keys, values: s.values, rekeyed: s.rekeyed || other.rekeyed}
}

// Map replaces the key and value of each record (KStream.map). Because the key may change, a later operator that groups
// or joins by key repartitions the stream. Use [MapValues] if the key stays the same.
func Map[K, V, K2, V2 any](s *Stream[K, V], f func(K, V) (K2, V2), opts ...Option) *Stream[K2, V2] {
	return TryMap(s, func(k K, v V) (K2, V2, error) {
		k2, v2 := f(k, v)
		return k2, v2, nil
	}, opts...)
}

// TryMap is like [Map], but f may return an error. Errors are passed to [ErrorHandlers].OnProcess.
func TryMap[K, V, K2, V2 any](s *Stream[K, V], f func(K, V) (K2, V2, error), opts ...Option) *Stream[K2, V2] {
	name := s.b.nodeName(optionsOf(opts).name, "KSTREAM-MAP-")
	return derive(s, name, nil, nil, true, func(t *streamTask, out *forwarder[K2, V2]) func(*rec[K, V]) {
		nulls, keys, values := nullsOf[V](), nullsOf[K2](), nullsOf[V2]()
		return func(r *rec[K, V]) {
			if !nulls.canShow(r.value) {
				t.drop()
				return
			}
			k, v, err := f(r.key.v, r.value.v)
			must(err)
			out.send(rec[K2, V2]{keys.some(k), values.some(v), r.time, r.headers})
		}
	})
}

// FlatMap replaces each record with the records that f emits (KStream.flatMap).
func FlatMap[K, V, K2, V2 any](s *Stream[K, V], f func(k K, v V, emit func(K2, V2)), opts ...Option) *Stream[K2, V2] {
	name := s.b.nodeName(optionsOf(opts).name, "KSTREAM-FLATMAP-")
	return derive(s, name, nil, nil, true, func(t *streamTask, out *forwarder[K2, V2]) func(*rec[K, V]) {
		nulls, keys, values := nullsOf[V](), nullsOf[K2](), nullsOf[V2]()
		return func(r *rec[K, V]) {
			if !nulls.canShow(r.value) {
				t.drop()
				return
			}
			time, headers := r.time, r.headers // f may keep its emit function
			f(r.key.v, r.value.v, func(k K2, v V2) {
				out.send(rec[K2, V2]{keys.some(k), values.some(v), time, headers})
			})
		}
	})
}

// MapValues replaces the value of each record (KStream.mapValues).
func MapValues[K, V, V2 any](s *Stream[K, V], f func(V) V2, opts ...Option) *Stream[K, V2] {
	return TryMapValues(s, func(_ K, v V) (V2, error) { return f(v), nil }, opts...)
}

// TryMapValues is like [MapValuesWithKey], but f may return an error. Errors are passed to [ErrorHandlers].OnProcess.
func TryMapValues[K, V, V2 any](s *Stream[K, V], f func(K, V) (V2, error), opts ...Option) *Stream[K, V2] {
	name := s.b.nodeName(optionsOf(opts).name, "KSTREAM-MAPVALUES-")
	return derive(s, name, s.keys, nil, s.rekeyed, func(t *streamTask, out *forwarder[K, V2]) func(*rec[K, V]) {
		nulls, values := nullsOf[V](), nullsOf[V2]()
		return func(r *rec[K, V]) {
			if !nulls.canShow(r.value) {
				out.send(withValue(r, opt[V2]{}))
				return
			}
			v, err := f(r.key.v, r.value.v)
			must(err)
			out.send(withValue(r, values.some(v)))
		}
	})
}

// FlatMapValues replaces each record with one record for each value that f emits, keeping the key
// (KStream.flatMapValues).
func FlatMapValues[K, V, V2 any](s *Stream[K, V], f func(v V, emit func(V2)), opts ...Option) *Stream[K, V2] {
	name := s.b.nodeName(optionsOf(opts).name, "KSTREAM-FLATMAPVALUES-")
	return derive(s, name, s.keys, nil, s.rekeyed, func(t *streamTask, out *forwarder[K, V2]) func(*rec[K, V]) {
		nulls, values := nullsOf[V](), nullsOf[V2]()
		return func(r *rec[K, V]) {
			if !nulls.canShow(r.value) {
				out.send(withValue(r, opt[V2]{}))
				return
			}
			key, time, headers := r.key, r.time, r.headers // f may keep its emit function
			f(r.value.v, func(v V2) { out.send(rec[K, V2]{key, values.some(v), time, headers}) })
		}
	})
}

// MapValuesWithKey is like [MapValues], but also passes the key to f.
func MapValuesWithKey[K, V, V2 any](s *Stream[K, V], f func(K, V) V2, opts ...Option) *Stream[K, V2] {
	return TryMapValues(s, func(k K, v V) (V2, error) { return f(k, v), nil }, opts...)
}

// SelectKey replaces the key of each record (KStream.selectKey).
func SelectKey[K, V, K2 any](s *Stream[K, V], f func(K, V) K2, opts ...Option) *Stream[K2, V] {
	return selectKey(s, s.b.nodeName(optionsOf(opts).name, "KSTREAM-KEY-SELECT-"), f)
}

func selectKey[K, V, K2 any](s *Stream[K, V], name string, f func(K, V) K2) *Stream[K2, V] {
	return derive(s, name, nil, s.values, true, func(t *streamTask, out *forwarder[K2, V]) func(*rec[K, V]) {
		nulls, keys := nullsOf[V](), nullsOf[K2]()
		return func(r *rec[K, V]) {
			if !nulls.canShow(r.value) {
				t.drop()
				return
			}
			out.send(rec[K2, V]{keys.some(f(r.key.v, r.value.v)), r.value, r.time, r.headers})
		}
	})
}

// derive adds a stateless node and returns the stream of its results.
func derive[K, V, K2, V2 any](s *Stream[K, V], name string, keys serde.Serde[K2], values serde.Serde[V2], rekeyed bool,
	make func(t *streamTask, out *forwarder[K2, V2]) func(*rec[K, V])) *Stream[K2, V2] {
	n := addNode(s.b, name, []*node{s.node}, nil, make)
	return &Stream[K2, V2]{b: s.b, node: n, keys: keys, values: values, rekeyed: rekeyed}
}
