package streams

import (
	"bytes"
	"fmt"
	"iter"
	"reflect"
	"time"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/store"
	"github.com/gregorhq/gregor/streams/serde"
)

// A KVStore describes a key-value store, which keeps a value and its timestamp for each key (Java's Materialized with a
// TimestampedKeyValueStore). The With methods return modified copies. If the store's name is empty, the topology
// generates a name.
//
// Pass a KVStore to an operator to materialize its result, or to [WithStores] to use it in a processor.
type KVStore[K, V any] struct {
	storeOptions
	keys   serde.Serde[K]
	values serde.Serde[V]
}

// NewKVStore returns the description of a key-value store. The serdes may be nil if the types have default serdes, or
// if the operator can infer them.
func NewKVStore[K, V any](name string, keys serde.Serde[K], values serde.Serde[V]) KVStore[K, V] {
	return KVStore[K, V]{storeOptions{name: name}, keys, values}
}

// WithHistory makes the store versioned: it keeps old versions of each value for the given duration (Java's
// VersionedKeyValueStore, KIP-889). If a stream is joined with a table in such a store, each record is joined with the
// row that was valid at the record's timestamp.
func (s KVStore[K, V]) WithHistory(history time.Duration) KVStore[K, V] {
	s.versioned, s.history = true, history
	return s
}

// WithLRU limits the store to n rows (Stores.lruMap). When the store is full, it evicts the least recently used row and
// also deletes it from the changelog. Java leaves evicted rows in the changelog if the store belongs to an operator.
func (s KVStore[K, V]) WithLRU(n int) KVStore[K, V] {
	s.maxRows = n
	return s
}

// WithBackend keeps the rows in a [StoreBackend] such as diskstore.Pebble instead of in memory. Set [Config].StateDir,
// too.
func (s KVStore[K, V]) WithBackend(backend StoreBackend) KVStore[K, V] {
	s.backend = backend
	return s
}

// WithSupplier keeps the rows in a store of your own (Java's KeyValueBytesStoreSupplier). open is called for each task
// and must return an empty store, which is then filled from the changelog. If the store implements io.Closer, it is
// closed with the task.
func (s KVStore[K, V]) WithSupplier(open func(task TaskID, name string) (BytesStore, error)) KVStore[K, V] {
	s.supplier = open
	return s
}

// WithCaching holds back changes until the next commit, or until the cache is full (Materialized.withCachingEnabled,
// [Config].CacheMaxBytes). If a row changes several times in between, only its last value is written to the changelog
// and forwarded. Versioned stores are never cached. In Java, caching is on by default.
func (s KVStore[K, V]) WithCaching() KVStore[K, V] {
	s.cached = true
	return s
}

// WithHeaders makes the store keep record headers with its values (Java's TimestampedKeyValueStoreWithHeaders,
// KIP-1271). A processor sets them with [KVState.PutWithHeaders]; operators set none. A versioned store cannot keep
// headers.
func (s KVStore[K, V]) WithHeaders() KVStore[K, V] {
	s.headers = true
	return s
}

// WithoutChangelog disables the changelog topic (Materialized.withLoggingDisabled). Rows in memory are then lost when
// the task stops, and rows on disk are lost when the task moves to another instance.
func (s KVStore[K, V]) WithoutChangelog() KVStore[K, V] {
	s.unlogged = true
	return s
}

// Name returns the name of the store.
func (s KVStore[K, V]) Name() string { return s.name }

// A BytesStore is a key-value store of bytes, ordered by key (Java's KeyValueStore<Bytes, byte[]>). See
// [KVStore.WithSupplier]. If a method fails, it panics with an error. Package streams recovers from the panic and returns
// the error, or passes it to [ErrorHandlers].OnProcess.
type BytesStore interface {
	// Get returns the value of a key, or nil if there is none.
	Get(key []byte) []byte
	// Put sets the value of a key. A nil value deletes the key.
	Put(key, value []byte)
	// Range returns the keys in [from, to] with their values, in ascending or descending order. A nil bound means no
	// bound. The iterator must see the store as it was when the iteration started.
	Range(from, to []byte, backwards bool) iter.Seq2[[]byte, []byte]
	// Len returns the number of keys.
	Len() int
}

// Open opens the store in the Init method of a processor, or in a test.
func (s KVStore[K, V]) Open(c StoreContext) *KVState[K, V] {
	state, t := openAs[*typedKV[K, V]](c, s.name)
	return &KVState[K, V]{s.name, state, t}
}

// KVState is an open key-value store in a task (Java's KeyValueStore and VersionedKeyValueStore).
type KVState[K, V any] struct {
	name  string
	state *typedKV[K, V]
	task  *streamTask
}

// Get returns the value of a key.
func (r *KVState[K, V]) Get(key K) (value V, ok bool) {
	row := r.state.get(key)
	return row.v, row.ok
}

// GetWithTimestamp returns the value of a key and its timestamp.
func (r *KVState[K, V]) GetWithTimestamp(key K) (value V, at time.Time, ok bool) {
	row := r.state.get(key)
	return row.v, time.UnixMilli(row.time), row.ok
}

// GetAsOf returns the value that a key had at the given time. An unversioned store returns the current value.
func (r *KVState[K, V]) GetAsOf(key K, at time.Time) (value V, ok bool) {
	row := r.state.asOf(key, at.UnixMilli())
	return row.v, row.ok
}

// GetAsOfWithTimestamp is like [KVState.GetAsOf], but also returns the timestamp of the value.
func (r *KVState[K, V]) GetAsOfWithTimestamp(key K, at time.Time) (value V, set time.Time, ok bool) {
	row := r.state.asOf(key, at.UnixMilli())
	return row.v, time.UnixMilli(row.time), row.ok
}

// Put sets the value of a key, with the timestamp of the current record. A nil value deletes the key.
func (r *KVState[K, V]) Put(key K, value V) { r.put(key, r.state.nulls.some(value), r.task.time) }

// PutWithTimestamp sets the value of a key with a timestamp.
func (r *KVState[K, V]) PutWithTimestamp(key K, value V, at time.Time) {
	r.put(key, r.state.nulls.some(value), at.UnixMilli())
}

// GetWithHeaders returns the value of a key, its timestamp and its headers.
func (r *KVState[K, V]) GetWithHeaders(key K) (value V, at time.Time, headers []Header, ok bool) {
	value, at, ok = r.GetWithTimestamp(key)
	return value, at, r.state.headers(key), ok
}

// PutWithHeaders sets the value of a key with a timestamp and headers. The store must have been created with
// [KVStore.WithHeaders].
func (r *KVState[K, V]) PutWithHeaders(key K, value V, at time.Time, headers ...Header) {
	r.state.format.requireHeaders(r.name)
	r.state.put(key, r.state.nulls.some(value), at.UnixMilli(), r.task.time, headers...)
}

// Delete deletes a key.
func (r *KVState[K, V]) Delete(key K) { r.put(key, opt[V]{}, r.task.time) }

func (r *KVState[K, V]) put(key K, value opt[V], at int64) { r.state.put(key, value, at, r.task.time) }

// All returns all keys and values, ordered by the encoded keys. The iterator sees the store as it was when the
// iteration started. Versioned stores do not support iteration.
func (r *KVState[K, V]) All() iter.Seq2[K, V] { return r.walk(nil, nil, false) }

// Backward is like [KVState.All], but iterates in descending order.
func (r *KVState[K, V]) Backward() iter.Seq2[K, V] { return r.walk(nil, nil, true) }

// Range returns the keys in [from, to] with their values, ordered by the encoded keys.
func (r *KVState[K, V]) Range(from, to K) iter.Seq2[K, V] {
	return r.walk(encoded(r.state.keys, from), encoded(r.state.keys, to), false)
}

// Prefix returns the keys whose encoding starts with prefix, along with their values (Java's prefixScan).
func (r *KVState[K, V]) Prefix(prefix []byte) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if r.state.rows == nil {
			must(fmt.Errorf("streams: store %s is versioned, so it does not support iteration", r.name))
		}
		for k, v := range r.state.rows.Range(prefix, nil, false) {
			if !bytes.HasPrefix(k, prefix) || !yield(decode(r.state.keys, nulls[K]{}, k).v, r.state.row(v).v) {
				return
			}
		}
	}
}

func (r *KVState[K, V]) walk(from, to []byte, backwards bool) iter.Seq2[K, V] {
	if r.state.rows == nil {
		must(fmt.Errorf("streams: store %s is versioned, so it does not support iteration", r.name))
	}
	return func(yield func(K, V) bool) {
		for k, v := range r.state.rows.Range(from, to, backwards) {
			if !yield(decode(r.state.keys, nulls[K]{}, k).v, r.state.row(v).v) {
				return
			}
		}
	}
}

// Len returns the number of rows.
func (r *KVState[K, V]) Len() int {
	if r.state.rows == nil {
		must(fmt.Errorf("streams: store %s is versioned, so it does not support Len", r.name))
	}
	return r.state.rows.Len()
}

// isSet reports whether the description has a name or a serde.
func (s KVStore[K, V]) isSet() bool { return s.name != "" || s.keys != nil || s.values != nil }

// define adds the store to the topology if it does not exist yet.
func (s KVStore[K, V]) define(b *Builder, where string) string {
	return define(b, s.name, reflect.TypeFor[*typedKV[K, V]](), func() { s.addTo(b, s.name, where) })
}

func (s KVStore[K, V]) addTo(b *Builder, name, where string) {
	keys := requireSerde(b, s.keys, "the store "+name)
	values := requireSerde(b, s.values, "the store "+name)
	if s.headers && s.versioned {
		b.fail("store %s cannot have both headers and a history", name)
	}
	if s.versioned && (s.maxRows > 0 || s.supplier != nil) {
		b.fail("store %s cannot combine WithHistory with WithLRU or WithSupplier", name)
	}
	n := &storeNode{name: name, logged: !s.unlogged, position: where, stateType: reflect.TypeFor[*typedKV[K, V]](), backend: s.backendOr(b)}
	n.cached = s.cached && !s.versioned
	n.format, n.ownBackend = formatOf("key-value store", keys, values), s.backend != nil
	if s.maxRows > 0 || s.supplier != nil {
		n.backend = nil
	}
	if s.versioned {
		n.versioned, n.retention = true, s.history.Milliseconds()
	}
	n.open = func(t *streamTask) any {
		state := &typedKV[K, V]{keys: keys, values: values, nulls: nullsOf[V](), format: t.formatOf(n, s.headers)}
		switch {
		case s.versioned:
			state.history = t.openVersioned(n, s.history.Milliseconds())
		case s.supplier != nil:
			state.rows = t.openSupplied(n, s.supplier)
		case s.maxRows > 0:
			state.rows = store.NewLRU(s.maxRows, func(key []byte) {
				state.log.write(key, nil, t.time)
				state.cache.evicted(key)
			})
			t.noteInMemory(n, state.rows)
		default:
			state.rows = t.openKeyValue(n)
		}
		if n.global && s.versioned {
			state.history = store.SharedVersioned(state.history, &t.globalLock)
		} else if n.global {
			state.rows = store.Shared(state.rows, &t.globalLock)
		}
		if !n.global && s.supplier == nil {
			state.lookupKey = make([]byte, 0, lookupKeyBytes)
		}
		state.log = t.changelogOf(n, state.restore, state.rewrite)
		state.cache = newRecordCache[K, V](t, n.cached, &state.log)
		return state
	}
	b.addStore(n)
}

// typedKV is a key-value store in a task. It converts between values and bytes, and writes the changelog. Either rows
// or history is set.
type typedKV[K, V any] struct {
	keys    serde.Serde[K]
	values  serde.Serde[V]
	nulls   nulls[V]
	log     changelog
	format  rowFormat
	rows    store.KeyValue // encoded with format
	history store.Versioned
	cache   *recordCache[K, V] // nil if the store is not cached

	// lookupKey is an empty buffer for the key of a read. A global store has none, because tasks read it at the same time. Nor has a
	// supplied one, which may keep its arguments.
	lookupKey []byte
}

const lookupKeyBytes = 256

func (s *typedKV[K, V]) restore(m engine.Message) error {
	switch {
	case s.history != nil:
		s.history.Restore(m.Key, m.Value, m.Timestamp)
	case m.Value == nil:
		s.rows.Put(m.Key, nil)
	default:
		s.rows.Put(m.Key, s.format.row(m.Timestamp, m.Value, m.Headers))
	}
	return nil
}

func (s *typedKV[K, V]) get(key K) timestamped[V] {
	return s.getBytes(encodedIn(s.lookupKey, s.keys, key))
}

func (s *typedKV[K, V]) getBytes(key []byte) timestamped[V] {
	if s.history != nil {
		v, ok := s.history.Get(key)
		return s.version(v, ok)
	}
	return s.row(s.rows.Get(key))
}

// asOf returns the row as of the given time. An unversioned store returns the current row.
func (s *typedKV[K, V]) asOf(key K, time int64) timestamped[V] {
	if s.history == nil {
		return s.get(key)
	}
	v, ok := s.history.GetAsOf(encodedIn(s.lookupKey, s.keys, key), time)
	return s.version(v, ok)
}

func (s *typedKV[K, V]) version(v store.Version, ok bool) timestamped[V] {
	if !ok {
		return timestamped[V]{}
	}
	return timestamped[V]{decodeRow(&s.log, s.values, s.nulls, v.Value), v.Time}
}

func (s *typedKV[K, V]) row(b []byte) timestamped[V] {
	if b == nil {
		return timestamped[V]{}
	}
	time, value, _ := s.format.parse(b)
	return timestamped[V]{decodeRow(&s.log, s.values, s.nulls, value), time}
}

// headers returns the headers of a row.
func (s *typedKV[K, V]) headers(key K) []Header {
	if s.history != nil {
		return nil
	}
	return s.format.headersOf(s.rows.Get(encoded(s.keys, key)))
}

// put sets or deletes a row. It takes two timestamps: the value's (time) and the current record's (at). In an
// unversioned store, a deletion uses the current record's timestamp, and the results kept and latest are always true.
// In a versioned store, kept and latest come from [store.Versioned].Put.
func (s *typedKV[K, V]) put(key K, value opt[V], time, at int64, headers ...Header) (kept, latest bool) {
	k, v := s.encodeRow(key, value)
	s.log.admit(k, v, time, headers...)
	if s.history != nil {
		kept, latest = s.history.Put(k, v, time)
		s.log.write(k, v, time) // including updates that are too old to be stored, as in Java
		return kept, latest
	}
	var was opt[V]
	if s.cache != nil && !s.cache.has(k) {
		was = s.getBytes(k).opt
	}
	if v == nil {
		time = at
		s.rows.Put(k, nil)
	} else {
		s.rows.Put(k, s.format.row(time, v, headers))
	}
	if s.cache != nil {
		s.cache.put(cachedRow[K, V]{bytes: k, key: opt[K]{key, true}, new: value, value: v, loggedAt: time, timestamp: time, stored: headers}, was)
	} else {
		s.log.write(k, v, time, headers...)
	}
	return true, true
}

// encodeRow lets rows share an allocation if only the changelog keeps their bytes.
func (s *typedKV[K, V]) encodeRow(key K, value opt[V]) (k, v []byte) {
	mayBeKept := s.lookupKey == nil || s.history != nil || s.cache != nil
	if mayBeKept || s.log.topic == "" {
		return encoded(s.keys, key), encode(s.values, value)
	}
	spare := &s.log.task.spareRows
	return encodeInBlock(spare, s.keys, opt[K]{key, true}), encodeInBlock(spare, s.values, value)
}

func (s *typedKV[K, V]) isVersioned() bool { return s.history != nil }

func (s *typedKV[K, V]) versions() store.Versioned { return s.history }
