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

// A SessionStore describes a session store, which keeps a value for each key and session (Java's Materialized with a
// SessionStore). The With methods return modified copies. If the store's name is empty, the topology generates a name.
type SessionStore[K, V any] struct {
	storeOptions
	keys   serde.Serde[K]
	values serde.Serde[V]
}

// NewSessionStore returns the description of a session store. The serdes may be nil if the types have default serdes,
// or if the operator can infer them.
func NewSessionStore[K, V any](name string, keys serde.Serde[K], values serde.Serde[V]) SessionStore[K, V] {
	return SessionStore[K, V]{storeOptions{name: name}, keys, values}
}

// WithRetention makes the store keep sessions longer than the aggregation needs them, so that they can be queried
// (Materialized.withRetention). A store that a processor uses must have a retention period.
func (s SessionStore[K, V]) WithRetention(d time.Duration) SessionStore[K, V] {
	s.retention = d
	return s
}

// WithBackend keeps the rows in a [StoreBackend]; see [KVStore.WithBackend].
func (s SessionStore[K, V]) WithBackend(backend StoreBackend) SessionStore[K, V] {
	s.backend = backend
	return s
}

// WithCaching buffers updates in a record cache; see [KVStore.WithCaching]. It has no effect if results are emitted
// only when a window closes.
func (s SessionStore[K, V]) WithCaching() SessionStore[K, V] {
	s.cached = true
	return s
}

// WithHeaders makes the store keep record headers; see [KVStore.WithHeaders] and [SessionState.PutWithHeaders].
func (s SessionStore[K, V]) WithHeaders() SessionStore[K, V] {
	s.headers = true
	return s
}

// WithoutChangelog disables the changelog topic; see [KVStore.WithoutChangelog].
func (s SessionStore[K, V]) WithoutChangelog() SessionStore[K, V] {
	s.unlogged = true
	return s
}

// Name returns the name of the store.
func (s SessionStore[K, V]) Name() string { return s.name }

// Open opens the store in the Init method of a processor, or in a test.
func (s SessionStore[K, V]) Open(c StoreContext) *SessionState[K, V] {
	state, t := openAs[*typedSessions[K, V]](c, s.name)
	return &SessionState[K, V]{s.name, state, t}
}

// SessionState is an open session store in a task (Java's SessionStore).
type SessionState[K, V any] struct {
	name  string
	state *typedSessions[K, V]
	task  *streamTask
}

// Get returns the value of a session.
func (r *SessionState[K, V]) Get(w Windowed[K]) (value V, ok bool) {
	v := r.state.get(w.Key, w.Start.UnixMilli(), w.windowEnd())
	return v.v, v.ok
}

// Put sets the value of a session. A nil value deletes the session.
func (r *SessionState[K, V]) Put(w Windowed[K], value V) {
	r.state.put(w.Key, w.Start.UnixMilli(), w.windowEnd(), r.state.nulls.some(value), r.task.time)
}

// GetWithHeaders returns the value of a session and its headers.
func (r *SessionState[K, V]) GetWithHeaders(w Windowed[K]) (value V, headers []Header, ok bool) {
	value, ok = r.Get(w)
	return value, r.state.headers(w.Key, w.Start.UnixMilli(), w.windowEnd()), ok
}

// PutWithHeaders sets the value and the headers of a session. The store must have been created with
// [SessionStore.WithHeaders].
func (r *SessionState[K, V]) PutWithHeaders(w Windowed[K], value V, headers ...Header) {
	r.state.format.requireHeaders(r.name)
	r.state.put(w.Key, w.Start.UnixMilli(), w.windowEnd(), r.state.nulls.some(value), r.task.time, headers...)
}

// Delete deletes a session.
func (r *SessionState[K, V]) Delete(w Windowed[K]) {
	r.state.put(w.Key, w.Start.UnixMilli(), w.windowEnd(), opt[V]{}, r.task.time)
}

// Find returns the sessions of a key that end at earliestEnd or later and start at latestStart or earlier, ordered by
// end time.
func (r *SessionState[K, V]) Find(key K, earliestEnd, latestStart time.Time) iter.Seq2[Windowed[K], V] {
	rows := r.state.find(key, earliestEnd.UnixMilli(), latestStart.UnixMilli())
	return func(yield func(Windowed[K], V) bool) {
		for _, row := range rows {
			if !yield(windowed(row.key, row.start, row.end).v, row.value.v) {
				return
			}
		}
	}
}

// isSet reports whether the description has a name or a serde.
func (s SessionStore[K, V]) isSet() bool { return s.name != "" || s.keys != nil || s.values != nil }

// define adds the store to the topology if it does not exist yet.
func (s SessionStore[K, V]) define(b *Builder, where string) string {
	return define(b, s.name, reflect.TypeFor[*typedSessions[K, V]](), func() {
		if s.retention <= 0 {
			b.fail("session store %s needs a retention period to be used in a processor: call WithRetention", s.name)
		}
		s.addTo(b, s.name, where, 0, 0, false)
	})
}

// addTo adds the store to the topology. The store keeps rows for at least retention+extra milliseconds. The settings of
// the changelog topic do not depend on extra.
func (s SessionStore[K, V]) addTo(b *Builder, name, where string, retention, extra int64, timeIndex bool) {
	keys := requireSerde(b, s.keys, "the store "+name)
	values := requireSerde(b, s.values, "the store "+name)
	expiry := store.Expiry{Retention: min(max(retention+extra, s.retention.Milliseconds()), maxRetention), Exactly: !b.segmentedExpiry}
	retention = max(retention, s.retention.Milliseconds())
	n := &storeNode{name: name, logged: !s.unlogged, windowed: true, retention: retention, position: where,
		stateType: reflect.TypeFor[*typedSessions[K, V]](), backend: s.backendOr(b)}
	n.format = formatOf("session store", keys, values)
	n.cached = s.cached && !timeIndex
	n.open = func(t *streamTask) any {
		state := &typedSessions[K, V]{keys: keys, values: values, nulls: nullsOf[V](), format: t.formatOf(n, s.headers), rows: t.openSession(n, expiry, timeIndex)}
		state.log = t.changelogOf(n, state.restore, state.rewrite)
		state.cache = newRecordCache[Windowed[K], V](t, n.cached, &state.log)
		return state
	}
	b.addStore(n)
}

// typedSessions is a session store in a task. It converts between values and bytes, and writes the changelog.
type typedSessions[K, V any] struct {
	keys   serde.Serde[K]
	values serde.Serde[V]
	nulls  nulls[V]
	log    changelog
	format rowFormat
	rows   store.Session // values have no timestamps, because a session's timestamp is its end
	cache  *recordCache[Windowed[K], V]
}

// sessionRow is one of a key's sessions, with its value.
type sessionRow[K, V any] struct {
	key        K
	start, end int64
	value      opt[V]
}

func (s *typedSessions[K, V]) restore(m engine.Message) error {
	key, start, end, err := layout.ParseSessionKey(m.Key)
	if err == nil {
		s.rows.Put(key, start, end, s.format.timeless(m.Value, m.Headers))
	}
	return err
}

func (s *typedSessions[K, V]) put(key K, start, end int64, value opt[V], at int64, headers ...Header) {
	k, v := encoded(s.keys, key), encode(s.values, value)
	logged := layout.SessionKey(k, start, end)
	s.log.admit(logged, v, at, headers...)
	var was opt[V]
	if s.cache != nil && !s.cache.has(logged) {
		was = s.value(s.rows.Get(k, start, end))
	}
	s.rows.Put(k, start, end, s.format.timeless(v, headers))
	if s.cache != nil {
		s.cache.put(cachedRow[Windowed[K], V]{bytes: logged, key: windowed(key, start, end), new: value, value: v, loggedAt: at, timestamp: end, stored: headers}, was)
		return
	}
	s.log.write(logged, v, at, headers...)
}

func (s *typedSessions[K, V]) get(key K, start, end int64) opt[V] {
	return s.value(s.rows.Get(encoded(s.keys, key), start, end))
}

func (s *typedSessions[K, V]) value(b []byte) opt[V] {
	_, value := s.format.parseTimeless(b)
	return decodeRow(&s.log, s.values, s.nulls, value)
}

// headers returns the headers of a session.
func (s *typedSessions[K, V]) headers(key K, start, end int64) []Header {
	headers, _ := s.format.parseTimeless(s.rows.Get(encoded(s.keys, key), start, end))
	return headers
}

func (s *typedSessions[K, V]) find(key K, earliestEnd, latestStart int64) []sessionRow[K, V] {
	return s.typed(s.rows.Find(encoded(s.keys, key), earliestEnd, latestStart))
}

func (s *typedSessions[K, V]) findAll(from, to int64) []sessionRow[K, V] {
	return s.typed(s.rows.FindAll(from, to))
}

func (s *typedSessions[K, V]) typed(rows []store.SessionRow) []sessionRow[K, V] {
	out := make([]sessionRow[K, V], len(rows))
	for i, r := range rows {
		out[i] = sessionRow[K, V]{decode(s.keys, nulls[K]{}, r.Key).v, r.Start, r.End, s.value(r.Value)}
	}
	return out
}
