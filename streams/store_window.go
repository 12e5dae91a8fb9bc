package streams

import (
	"iter"
	"reflect"
	"time"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/internal/store"
	"github.com/gregorhq/gregor/streams/serde"
)

// A WindowStore describes a window store, which keeps a value and its timestamp for each key and window (Java's
// Materialized with a TimestampedWindowStore). The With methods return modified copies. If the name is empty, the
// topology generates one.
type WindowStore[K, V any] struct {
	storeOptions
	keys   serde.Serde[K]
	values serde.Serde[V]
}

// NewWindowStore returns the description of a window store. The serdes may be nil if the types have default serdes, or
// if the operator can infer them.
func NewWindowStore[K, V any](name string, keys serde.Serde[K], values serde.Serde[V]) WindowStore[K, V] {
	return WindowStore[K, V]{storeOptions{name: name}, keys, values}
}

// WithRetention makes the store keep windows longer than the aggregation needs them, so that they can be queried
// (Materialized.withRetention). A retention period is required if a processor uses the store.
func (s WindowStore[K, V]) WithRetention(d time.Duration) WindowStore[K, V] {
	s.retention = d
	return s
}

// WithBackend keeps the rows in a [StoreBackend]; see [KVStore.WithBackend].
func (s WindowStore[K, V]) WithBackend(backend StoreBackend) WindowStore[K, V] {
	s.backend = backend
	return s
}

// WithCaching buffers changes in a cache before they are forwarded; see [KVStore.WithCaching]. It has no effect if
// results are emitted only when their window closes.
func (s WindowStore[K, V]) WithCaching() WindowStore[K, V] {
	s.cached = true
	return s
}

// WithHeaders makes the store keep record headers; see [KVStore.WithHeaders] and [WindowState.PutWithHeaders].
func (s WindowStore[K, V]) WithHeaders() WindowStore[K, V] {
	s.headers = true
	return s
}

// WithoutChangelog disables the changelog topic; see [KVStore.WithoutChangelog].
func (s WindowStore[K, V]) WithoutChangelog() WindowStore[K, V] {
	s.unlogged = true
	return s
}

// Name returns the name of the store.
func (s WindowStore[K, V]) Name() string { return s.name }

// Open opens the store in the Init method of a processor, or in a test.
func (s WindowStore[K, V]) Open(c StoreContext) *WindowState[K, V] {
	state, t := openAs[*typedWindows[K, V]](c, s.name)
	return &WindowState[K, V]{s.name, state, t}
}

// WindowState is an open window store in a task (Java's WindowStore).
type WindowState[K, V any] struct {
	name  string
	state *typedWindows[K, V]
	task  *streamTask
}

// Get returns the value of a key in the window with the given start.
func (r *WindowState[K, V]) Get(key K, start time.Time) (value V, ok bool) {
	row := r.state.get(key, start.UnixMilli())
	return row.v, row.ok
}

// Put sets the value of a key in a window. A nil value deletes it.
func (r *WindowState[K, V]) Put(key K, start time.Time, value V) {
	r.state.put(key, start.UnixMilli(), 0, timestamped[V]{r.state.nulls.some(value), r.task.time}, r.task.time)
}

// GetWithHeaders returns the value of a key in the window with the given start, and its headers.
func (r *WindowState[K, V]) GetWithHeaders(key K, start time.Time) (value V, headers []Header, ok bool) {
	value, ok = r.Get(key, start)
	return value, r.state.headers(key, start.UnixMilli()), ok
}

// PutWithHeaders sets the value and the headers of a key in a window. The store must have been created with
// [WindowStore.WithHeaders].
func (r *WindowState[K, V]) PutWithHeaders(key K, start time.Time, value V, headers ...Header) {
	r.state.format.requireHeaders(r.name)
	r.state.put(key, start.UnixMilli(), 0, timestamped[V]{r.state.nulls.some(value), r.task.time}, r.task.time, headers...)
}

// Fetch returns a key's windows whose start time is in [from, to], ordered by start.
func (r *WindowState[K, V]) Fetch(key K, from, to time.Time) iter.Seq2[time.Time, V] {
	rows := r.state.fetch(key, from.UnixMilli(), to.UnixMilli())
	return func(yield func(time.Time, V) bool) {
		for _, row := range rows {
			if !yield(time.UnixMilli(row.start), row.row.v) {
				return
			}
		}
	}
}

// FetchAll returns the windows whose start time is in [from, to], for all keys, ordered by start and key. The End of
// the returned keys is zero, because the store does not know where a window ends.
func (r *WindowState[K, V]) FetchAll(from, to time.Time) iter.Seq2[Windowed[K], V] {
	rows := r.state.fetchAll(from.UnixMilli(), to.UnixMilli())
	return func(yield func(Windowed[K], V) bool) {
		for _, row := range rows {
			if !yield(Windowed[K]{Key: row.key, Start: time.UnixMilli(row.start)}, row.row.v) {
				return
			}
		}
	}
}

// requireRows implements streamhook.RequireRows.
func (r *WindowState[K, V]) requireRows(from time.Time) {
	if from.UnixMilli() < r.state.rows.Oldest() {
		r.task.drop()
		r.task.late()
	}
}

// isSet reports whether the description has a name or a serde.
func (s WindowStore[K, V]) isSet() bool { return s.name != "" || s.keys != nil || s.values != nil }

// define adds the store to the topology if it does not exist yet.
func (s WindowStore[K, V]) define(b *Builder, where string) string {
	return define(b, s.name, reflect.TypeFor[*typedWindows[K, V]](), func() {
		if s.retention <= 0 {
			b.fail("window store %s needs a retention period to be used in a processor: call WithRetention", s.name)
		}
		s.addTo(b, s.name, where, 0, 0, false)
	})
}

// addTo adds the store to the topology. The store keeps rows for at least retention+extra milliseconds. The settings of
// the changelog topic do not depend on extra.
func (s WindowStore[K, V]) addTo(b *Builder, name, where string, retention, extra int64, timeIndex bool) {
	keys := requireSerde(b, s.keys, "the store "+name)
	values := requireSerde(b, s.values, "the store "+name)
	expiry := store.Expiry{Retention: min(max(retention+extra, s.retention.Milliseconds()), maxRetention), Exactly: !b.segmentedExpiry}
	retention = max(retention, s.retention.Milliseconds())
	n := &storeNode{name: name, logged: !s.unlogged, windowed: true, retention: retention, position: where,
		stateType: reflect.TypeFor[*typedWindows[K, V]](), backend: s.backendOr(b)}
	n.format = formatOf("window store", keys, values)
	n.cached = s.cached && !timeIndex
	n.open = func(t *streamTask) any {
		state := &typedWindows[K, V]{keys: keys, values: values, nulls: nullsOf[V](), format: t.formatOf(n, s.headers), rows: t.openWindow(n, expiry, timeIndex)}
		state.log = t.changelogOf(n, state.restore, state.rewrite)
		state.cache = newRecordCache[Windowed[K], V](t, n.cached, &state.log)
		return state
	}
	b.addStore(n)
}

// typedWindows is a window store in a task. It converts between values and bytes, and writes the changelog.
type typedWindows[K, V any] struct {
	keys   serde.Serde[K]
	values serde.Serde[V]
	nulls  nulls[V]
	log    changelog
	format rowFormat
	rows   store.Window // encoded with format
	cache  *recordCache[Windowed[K], V]
}

// windowRow is one of a key's windows, with its value.
type windowRow[K, V any] struct {
	key   K
	start int64
	row   timestamped[V]
}

func (s *typedWindows[K, V]) restore(m engine.Message) error {
	key, start, seq, err := layout.ParseWindowKey(m.Key)
	if err != nil {
		return err
	}
	value := m.Value
	if value != nil {
		value = s.format.row(m.Timestamp, value, m.Headers)
	}
	s.rows.Put(key, start, seq, value)
	return nil
}

func (s *typedWindows[K, V]) get(key K, start int64) timestamped[V] {
	return s.row(s.rows.Get(encoded(s.keys, key), start))
}

func (s *typedWindows[K, V]) row(b []byte) timestamped[V] {
	if b == nil {
		return timestamped[V]{}
	}
	time, value, _ := s.format.parse(b)
	return timestamped[V]{decodeRow(&s.log, s.values, s.nulls, value), time}
}

// headers returns the headers of a window.
func (s *typedWindows[K, V]) headers(key K, start int64) []Header {
	return s.format.headersOf(s.rows.Get(encoded(s.keys, key), start))
}

// put sets or deletes the value of a window. The at argument is the timestamp to use for a deletion. The window's end
// is needed only if the store is cached, because the cache later forwards the change with both window bounds.
func (s *typedWindows[K, V]) put(key K, start, end int64, value timestamped[V], at int64, headers ...Header) {
	k, v := encoded(s.keys, key), encode(s.values, value.opt)
	logged := layout.WindowKey(k, start, 0)
	s.log.admit(logged, v, value.time, headers...)
	var was opt[V]
	if s.cache != nil && !s.cache.has(logged) {
		was = s.row(s.rows.Get(k, start)).opt
	}
	time := value.time
	if v == nil {
		time = at
		s.rows.Put(k, start, 0, nil)
	} else {
		s.rows.Put(k, start, 0, s.format.row(time, v, headers))
	}
	if s.cache != nil {
		s.cache.put(cachedRow[Windowed[K], V]{bytes: logged, key: windowed(key, start, end), new: value.opt, value: v, loggedAt: time, timestamp: time, stored: headers}, was)
		return
	}
	s.log.write(logged, v, time, headers...)
}

func (s *typedWindows[K, V]) fetch(key K, from, to int64) []windowRow[K, V] {
	return s.typed(s.rows.Fetch(encoded(s.keys, key), from, to))
}

func (s *typedWindows[K, V]) fetchAll(from, to int64) []windowRow[K, V] {
	return s.typed(s.rows.FetchAll(from, to))
}

func (s *typedWindows[K, V]) typed(rows []store.WindowRow) []windowRow[K, V] {
	out := make([]windowRow[K, V], len(rows))
	for i, r := range rows {
		out[i] = windowRow[K, V]{decode(s.keys, nulls[K]{}, r.Key).v, r.Start, s.row(r.Value)}
	}
	return out
}
