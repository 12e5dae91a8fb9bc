package streams

import (
	"cmp"

	"github.com/gregorhq/gregor/streams/serde"
)

// A Table holds the latest value of each key (Java's KTable). A record with a null value deletes its key's row.
//
// The result of an aggregation is always materialized in a store, and so is the result of an operator that was given a
// named [KVStore]. For [JoinTables] and its variants, an unnamed KVStore has the same effect. Without a named KVStore,
// a table that is read directly from a topic or stream is materialized only if a later operator needs its rows. The
// rows of all other tables are computed from their parent tables on demand.
type Table[K, V any] struct {
	b      *Builder
	node   *node
	keys   serde.Serde[K] // nil if an operator introduced a new type
	values serde.Serde[V]
	impl   tableNode[K, V]
}

// tableNode is the part of a table that depends on how it was created.
type tableNode[K, V any] interface {
	// sendOldValues makes the node forward the old value of a row together with the new one. If that would require
	// materializing the table and force is not set, sendOldValues does nothing and returns false.
	sendOldValues(force bool) bool
	// getterSupplier lets other nodes look up rows. It materializes the table if necessary.
	getterSupplier() getterSupplier[K, V]
	// versioned reports whether the table has a versioned store, which lets it recognize out-of-order updates.
	versioned() bool
}

// getterSupplier opens a getter in a task (Java's KTableValueGetterSupplier). It also lists the stores that the getter
// needs.
type getterSupplier[K, V any] struct {
	stores []string
	open   func(t *streamTask) getter[K, V]
}

// getter looks up rows (Java's KTableValueGetter).
type getter[K, V any] interface {
	get(K) timestamped[V]
	asOf(key K, time int64) timestamped[V]
	isVersioned() bool
}

// getFunc is a getter for an unversioned table.
type getFunc[K, V any] func(K) timestamped[V]

func (f getFunc[K, V]) get(key K) timestamped[V]           { return f(key) }
func (f getFunc[K, V]) asOf(key K, _ int64) timestamped[V] { return f(key) }
func (f getFunc[K, V]) isVersioned() bool                  { return false }

// storedTable is a table whose rows are in a key-value store.
type storedTable[K, V any] struct {
	store       string
	old         bool // downstream nodes need old values
	isVersioned bool
}

func (s *storedTable[K, V]) sendOldValues(bool) bool { s.old = true; return true }
func (s *storedTable[K, V]) versioned() bool         { return s.isVersioned }
func (s *storedTable[K, V]) getterSupplier() getterSupplier[K, V] {
	return getterSupplier[K, V]{[]string{s.store}, func(t *streamTask) getter[K, V] { return stateOf[*typedKV[K, V]](t, s.store) }}
}

// windowTable is a table whose rows are in a window store.
type windowTable[K, V any] struct {
	store string
	old   bool // downstream nodes need old values
}

func (s *windowTable[K, V]) sendOldValues(bool) bool { s.old = true; return true }
func (s *windowTable[K, V]) versioned() bool         { return false }
func (s *windowTable[K, V]) getterSupplier() getterSupplier[Windowed[K], V] {
	return getterSupplier[Windowed[K], V]{[]string{s.store}, func(t *streamTask) getter[Windowed[K], V] {
		state := stateOf[*typedWindows[K, V]](t, s.store)
		return getFunc[Windowed[K], V](func(w Windowed[K]) timestamped[V] { return state.get(w.Key, w.Start.UnixMilli()) })
	}}
}

// sessionTable is a table whose rows are in a session store.
type sessionTable[K, V any] struct {
	store string
	old   bool // downstream nodes need old values
}

func (s *sessionTable[K, V]) sendOldValues(bool) bool { s.old = true; return true }
func (s *sessionTable[K, V]) versioned() bool         { return false }
func (s *sessionTable[K, V]) getterSupplier() getterSupplier[Windowed[K], V] {
	return getterSupplier[Windowed[K], V]{[]string{s.store}, func(t *streamTask) getter[Windowed[K], V] {
		state := stateOf[*typedSessions[K, V]](t, s.store)
		return getFunc[Windowed[K], V](func(w Windowed[K]) timestamped[V] {
			return timestamped[V]{state.get(w.Key, w.Start.UnixMilli(), w.windowEnd()), w.windowEnd()}
		})
	}}
}

// sourceTable is a table whose rows come directly from a topic or stream.
type sourceTable[K, V any] struct {
	handle       KVStore[K, V]
	name         string // store name, if the table is materialized
	materialized bool
	old          bool // downstream nodes need old values
	node         *node
	b            *Builder
	global       bool
}

func (s *sourceTable[K, V]) materialize() {
	if s.materialized {
		return
	}
	s.materialized = true
	s.handle.addTo(s.b, s.name, s.node.position)
	if s.global {
		s.b.stores[s.name].global, s.b.stores[s.name].logged = true, false
	}
	s.node.connect(s.name)
}

func (s *sourceTable[K, V]) sendOldValues(force bool) bool {
	if !force && !s.materialized {
		return false
	}
	s.materialize()
	s.old = true
	return true
}

func (s *sourceTable[K, V]) versioned() bool { return s.handle.storeOptions.versioned }

func (s *sourceTable[K, V]) getterSupplier() getterSupplier[K, V] {
	s.materialize()
	return getterSupplier[K, V]{[]string{s.name}, func(t *streamTask) getter[K, V] { return stateOf[*typedKV[K, V]](t, s.name) }}
}

// start returns the function that adds the node to a task. The node processes the records of parent as updates to the
// table.
func (s *sourceTable[K, V]) start(parent *node) func(t *streamTask, at *nodeInstance) {
	return func(t *streamTask, at *nodeInstance) {
		out := forwarderOf[K, change[V]](t, s.node)
		var state *typedKV[K, V]
		if s.materialized {
			state = stateOf[*typedKV[K, V]](t, s.name)
			state.cache.setForwarder(out, &s.old)
		}
		connect(parent, at, func(r *rec[K, V]) {
			if !r.key.ok {
				t.drop()
				return
			}
			if state == nil {
				out.send(updateOf(r, r.value, opt[V]{}, true, r.time))
				return
			}
			var old opt[V]
			if s.old {
				old = state.get(r.key.v).opt
			}
			kept, latest := state.put(r.key.v, r.value, r.time, r.time)
			if !kept {
				t.drop()
				t.late()
				return
			}
			if !state.cache.deferred(r.headers) {
				out.send(updateOf(r, r.value, old, latest, r.time))
			}
		})
	}
}

func (s *sourceTable[K, V]) addTo(b *Builder, name string, parent *node) {
	s.b = b
	s.node = &node{name: name, kind: processorNode, parents: []*node{parent}, global: s.global, makesTable: true}
	s.node.start = s.start(parent)
	b.add(s.node)
	if s.handle.name != "" || s.global {
		s.materialize()
	}
}

// storeOption returns the KVStore among an operator's options. It records an error if the store's key and value types
// are not K and V.
func storeOption[K, V any](b *Builder, o options) (handle KVStore[K, V], given bool) {
	if o.store == nil {
		return handle, false
	}
	handle, ok := o.store.(KVStore[K, V])
	if !ok {
		b.fail("store has type %T, but the operator needs %T", o.store, handle)
	}
	return handle, ok
}

// withDefaultSerdes returns a copy of the store that uses the given serdes wherever its own are nil.
func (s KVStore[K, V]) withDefaultSerdes(keys serde.Serde[K], values serde.Serde[V]) KVStore[K, V] {
	if s.keys == nil {
		s.keys = keys
	}
	if s.values == nil {
		s.values = values
	}
	return s
}

// TableFrom reads a topic as a table (StreamsBuilder.table). Pass a [KVStore] to query the table or to make it
// versioned, and [WithRepartition] if its keys are not in the partitions that a join needs.
func TableFrom[K, V any](b *Builder, topic Topic[K, V], opts ...Option) *Table[K, V] {
	o := optionsOf(opts)
	handle, _ := storeOption[K, V](b, o)
	handle = handle.withDefaultSerdes(topic.keys, topic.values)
	t := &sourceTable[K, V]{handle: handle, name: handle.name}
	if t.name == "" {
		t.name = b.nextStoreName(topic.name + "-")
	}
	source := addSource(b, b.nextName("KSTREAM-SOURCE-"), []string{topic.name}, topic)
	if o.repartition > 0 {
		source = repartitionRows(b, source, topic, o.repartition, tableStore{t.name, handle.backend})
	}
	t.addTo(b, b.nodeName(o.name, "KTABLE-SOURCE-"), source)
	return &Table[K, V]{b, t.node, topic.keys, topic.values, t}
}

// ToTable converts the stream to a table with the latest value of each key (KStream.toTable). Pass [WithRepartition] if a key's
// records can be in several partitions, and the one with the latest timestamp should win.
func (s *Stream[K, V]) ToTable(opts ...Option) *Table[K, V] {
	o := optionsOf(opts)
	handle, _ := storeOption[K, V](s.b, o)
	handle = handle.withDefaultSerdes(s.keys, s.values)
	name := s.b.nodeName(o.name, "KSTREAM-TOTABLE-")
	t := &sourceTable[K, V]{handle: handle, name: handle.name}
	if t.name == "" {
		t.name = s.b.nextStoreName("KSTREAM-TOTABLE-")
	}
	rows, parent := s.WithSerdes(handle.keys, handle.values), s.node
	if o.repartition > 0 {
		parent = repartitionStreamRows(rows, name, cmp.Or(o.name, t.name), o.repartition, tableStore{t.name, handle.backend})
	} else if s.rekeyed {
		parent = rows.repartitioned(name).node
	}
	t.addTo(s.b, name, parent)
	return &Table[K, V]{s.b, t.node, handle.keys, handle.values, t}
}

// A GlobalTable is a table that every instance of the application holds in full (Java's GlobalKTable). It is filled
// from all partitions of its topic before processing starts, can be joined on any key, and does not advance stream
// time.
type GlobalTable[K, V any] struct {
	table *Table[K, V]
}

// GlobalTableFrom reads a topic as a global table (StreamsBuilder.globalTable).
func GlobalTableFrom[K, V any](b *Builder, topic Topic[K, V], opts ...Option) *GlobalTable[K, V] {
	o := optionsOf(opts)
	handle, _ := storeOption[K, V](b, o)
	handle = handle.withDefaultSerdes(topic.keys, topic.values)
	if handle.storeOptions.versioned {
		b.fail("a global table cannot be versioned")
	}
	t := &sourceTable[K, V]{handle: handle, name: handle.name, global: true}
	if t.name == "" {
		t.name = b.nextStoreName(topic.name + "-")
	}
	source := addSource(b, b.nextName("KSTREAM-SOURCE-"), []string{topic.name}, topic)
	source.global = true
	t.addTo(b, b.nodeName(o.name, "KTABLE-SOURCE-"), source)
	return &GlobalTable[K, V]{&Table[K, V]{b, t.node, topic.keys, topic.values, t}}
}
