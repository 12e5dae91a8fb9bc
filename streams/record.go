package streams

import (
	"reflect"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Record is a record as processors see it (Java's org.apache.kafka.streams.processor.api.Record).
//
// NullKey and NullValue report whether the key or value is null in Kafka. If so, Key or Value is nil if its type can be
// nil, and the zero value otherwise.
type Record[K, V any] struct {
	Key       K
	Value     V
	Timestamp time.Time
	Headers   []Header
	NullKey   bool
	NullValue bool
}

// A Header is a record header: a key and a value.
type Header = kgo.RecordHeader

// opt is a key or a value that may be null. ok is false if it is null; v is then the zero value. Use [nulls.some] to
// make one, so that a nil value always becomes null.
type opt[T any] struct {
	v  T
	ok bool
}

// rec is a record passed between nodes. Nodes share it, so they must not modify it. It is only lent for the call: a node that
// needs it later, or on another goroutine, makes a copy.
type rec[K, V any] struct {
	key     opt[K]
	value   opt[V]
	time    int64
	headers []Header
}

// spareRec saves a node the allocation of each record that it passes on. The zero value is ready.
type spareRec[K, V any] struct{ free *rec[K, V] }

// take returns an empty record. It is a new one if the last has not come back, because of a panic, or because a later node has
// made this one forward again.
func (s *spareRec[K, V]) take() *rec[K, V] {
	r := s.free
	if r == nil {
		return new(rec[K, V])
	}
	s.free = nil
	return r
}

// giveBack clears the record, which would keep its whole batch alive.
func (s *spareRec[K, V]) giveBack(r *rec[K, V]) {
	*r = rec[K, V]{}
	s.free = r
}

// change is the value of a record passed between table nodes: the new row and, if a downstream node has asked for it,
// the old one. latest is false for an out-of-order update to a versioned table.
type change[V any] struct {
	new, old opt[V]
	latest   bool
}

// update is a record that describes a change to a table.
type update[K, V any] = rec[K, change[V]]

// timestamped is a row of a table with its timestamp.
type timestamped[V any] struct {
	opt[V]
	time int64
}

// nilable reports whether a T can be nil. If so, nil stands for null.
func nilable[T any]() bool {
	switch reflect.TypeFor[T]().Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface, reflect.Func, reflect.Chan:
		return true
	}
	return false
}

// isNil reports whether v is nil. T must be nilable. A nilable value is nil if and only if its first word is zero:
// that word is the pointer itself, a slice's data pointer, or an interface's type word. Using reflection instead would
// move each value to the heap.
func isNil[T any](v T) bool { return *(*unsafe.Pointer)(unsafe.Pointer(&v)) == nil }

// nulls caches whether T is nilable. Each node creates its own nulls value when it starts.
type nulls[T any] struct{ nilable bool }

func nullsOf[T any]() nulls[T] { return nulls[T]{nilable[T]()} }

// some returns v, or null if v is nil.
func (n nulls[T]) some(v T) opt[T] {
	if n.nilable && isNil(v) {
		return opt[T]{}
	}
	return opt[T]{v, true}
}

// canShow reports whether a function with a parameter of type T can be called with o. The call is impossible if o is
// null and T cannot be nil.
func (n nulls[T]) canShow(o opt[T]) bool { return o.ok || n.nilable }

func (o opt[T]) pointer() *T {
	if !o.ok {
		return nil
	}
	return &o.v
}

func (r *rec[K, V]) toRecord() Record[K, V] {
	return Record[K, V]{Key: r.key.v, Value: r.value.v, Timestamp: time.UnixMilli(r.time), Headers: r.headers,
		NullKey: !r.key.ok, NullValue: !r.value.ok}
}

// fromRecord fills an empty record.
func fromRecord[K, V any](out *rec[K, V], r *Record[K, V], keys nulls[K], values nulls[V]) {
	out.time, out.headers = r.Timestamp.UnixMilli(), r.Headers
	if !r.NullKey {
		out.key = keys.some(r.Key)
	}
	if !r.NullValue {
		out.value = values.some(r.Value)
	}
}

func withValue[K, V, V2 any](r *rec[K, V], value opt[V2]) rec[K, V2] {
	return rec[K, V2]{r.key, value, r.time, r.headers}
}

func updateOf[K, V, V2 any](r *rec[K, V], new, old opt[V2], latest bool, time int64) update[K, V2] {
	return update[K, V2]{r.key, opt[change[V2]]{change[V2]{new, old, latest}, true}, time, r.headers}
}

// A Windowed is a key in a window (Java's Windowed). End is exclusive for time windows, and inclusive for sliding
// windows and sessions.
type Windowed[K any] struct {
	Key        K
	Start, End time.Time
}

func windowed[K any](key K, start, end int64) opt[Windowed[K]] {
	return opt[Windowed[K]]{Windowed[K]{key, time.UnixMilli(start), time.UnixMilli(end)}, true}
}

// windowEnd is called through an interface by nodes that do not know K.
func (w Windowed[K]) windowEnd() int64 { return w.End.UnixMilli() }

// equalKeys reports whether two keys are equal, following pointers rather than comparing addresses.
func equalKeys[K any](a, b K) bool { return reflect.DeepEqual(a, b) }
