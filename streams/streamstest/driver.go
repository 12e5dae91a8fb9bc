// Package streamstest runs a topology in a test, without a broker. It corresponds to Java's TopologyTestDriver.
//
//	d := streamstest.NewDriver(t, topology)
//	streamstest.NewInput(d, lines).Send("", "to be or not to be", time.Now())
//	streamstest.NewOutput(d, counts).Want("to=1", "be=1", "or=1", "not=1", "to=2", "be=2")
//
// Everything happens on the test's goroutine. Each record passes through the whole topology, including repartition
// topics, before the call that sent it returns. The wall clock moves only with [Driver.Advance]. Each topic has one
// partition.
//
// To test rebalances and restarts, use a real broker, for example from package gregortest.
package streamstest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// T is the part of *testing.T that a [Driver] uses.
type T interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
	Error(args ...any)
	Cleanup(func())
}

// PanicOnFailure is a [T] that panics when the test fails. Use it in examples and programs, which have no *testing.T.
var PanicOnFailure T = panicking{}

type panicking struct{}

func (panicking) Helper()                           {}
func (panicking) Fatal(args ...any)                 { panic(fmt.Sprint(args...)) }
func (panicking) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
func (panicking) Error(args ...any)                 { panic(fmt.Sprint(args...)) }
func (panicking) Cleanup(func())                    {}

// A Driver runs a topology in a test. Use it to read the topology's stores: store.Open(driver).Get("be").
type Driver struct {
	stores
	t   T
	raw *engine.Driver
}

// stores makes a Driver a StoreContext, without exporting a field.
type stores = streams.StoreContext

func init() { engine.Unwrap = func(driver any) *engine.Driver { return driver.(*Driver).raw } }

// An Option changes how [NewDriver] starts a topology.
type Option func(*options)

type options struct {
	config streams.Config
	task   engine.Options
}

// WithConfig runs the topology with a configuration. The driver uses ApplicationID ("test" if empty), Errors,
// IdleTimeout, MaxTimestampAhead, EmitInterval (0 emits after every record), CacheMaxBytes (0 disables caches) and
// StateDir (if empty, on-disk stores are kept in memory instead). It ignores the other fields.
func WithConfig(c streams.Config) Option { return func(o *options) { o.config = c } }

// WithWallClock sets the time at which the wall clock starts. The default is 1970-01-01T00:00:00Z.
func WithWallClock(now time.Time) Option { return func(o *options) { o.task.Now = now } }

// NewDriver starts a topology. The driver is closed when the test ends.
func NewDriver(t T, topology *streams.Topology, opts ...Option) *Driver {
	t.Helper()
	o := options{task: engine.Options{Now: time.UnixMilli(0)}}
	for _, option := range opts {
		option(&o)
	}
	if o.config.ApplicationID == "" {
		o.config.ApplicationID = "test"
	}
	raw, err := engine.NewDriver(topology, o.config, o.task)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := raw.Close(); err != nil {
			t.Error(err)
		}
	})
	return &Driver{stores: raw.Task.(stores), t: t, raw: raw}
}

// Advance moves the wall clock forward and runs the punctuations that are due by then.
func (d *Driver) Advance(by time.Duration) {
	d.t.Helper()
	if err := d.TryAdvance(by); err != nil {
		d.t.Fatal(err)
	}
}

// TryAdvance is like [Driver.Advance], but returns the error that stopped the task instead of failing the test.
func (d *Driver) TryAdvance(by time.Duration) error { return d.raw.Advance(by) }

// Dropped returns the number of records that the topology has dropped: late records, records without a required key or
// value, and records that an error handler skipped (Java's dropped-records metric).
func (d *Driver) Dropped() int64 { return d.raw.Dropped() }

// Close closes the topology's processors and stores before the test ends.
func (d *Driver) Close() error { return d.raw.Close() }

// An Input is a topic that the test writes to (Java's TestInputTopic).
type Input[K, V any] struct {
	d     *Driver
	topic streams.Topic[K, V]
}

// NewInput returns an input topic. It fails the test if the topology does not read the topic.
func NewInput[K, V any](d *Driver, topic streams.Topic[K, V]) *Input[K, V] {
	d.t.Helper()
	if !d.raw.Reads(topic.Name()) {
		d.t.Fatalf("streamstest: the topology does not read topic %s", topic.Name())
	}
	return &Input[K, V]{d, topic}
}

// Send writes a record.
func (in *Input[K, V]) Send(key K, value V, at time.Time) {
	in.d.t.Helper()
	in.SendRecord(streams.Record[K, V]{Key: key, Value: value, Timestamp: at})
}

// SendNull writes a record with a null value. In a table, this deletes the key's row.
func (in *Input[K, V]) SendNull(key K, at time.Time) {
	in.d.t.Helper()
	in.SendRecord(streams.Record[K, V]{Key: key, Timestamp: at, NullValue: true})
}

// SendRecord writes a record, which can have headers and a null key or value.
func (in *Input[K, V]) SendRecord(r streams.Record[K, V]) {
	in.d.t.Helper()
	if err := in.TrySend(r); err != nil {
		in.d.t.Fatal(err)
	}
}

// TrySend is like [Input.SendRecord], but returns the error that stopped the task instead of failing the test.
func (in *Input[K, V]) TrySend(r streams.Record[K, V]) (err error) {
	m := engine.Message{Topic: in.topic.Name(), Timestamp: r.Timestamp.UnixMilli(), Headers: r.Headers}
	if !r.NullKey && !isNil(r.Key) {
		if m.Key, err = in.topic.KeySerde().Encode([]byte{}, r.Key); err != nil {
			return err
		}
	}
	if !r.NullValue && !isNil(r.Value) {
		if m.Value, err = in.topic.ValueSerde().Encode([]byte{}, r.Value); err != nil {
			return err
		}
	}
	return in.d.raw.Feed(m)
}

// isNil reports whether v is nil, which package streams writes as Kafka's null.
func isNil[T any](v T) bool {
	switch value := reflect.ValueOf(&v).Elem(); value.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface, reflect.Func, reflect.Chan:
		return value.IsNil()
	}
	return false
}

// An Output is a topic that the test reads (Java's TestOutputTopic).
type Output[K, V any] struct {
	d     *Driver
	topic streams.Topic[K, V]
}

// NewOutput returns an output topic. It fails the test if the topology cannot write to the topic, and it is not the dead
// letter topic of [WithConfig].
func NewOutput[K, V any](d *Driver, topic streams.Topic[K, V]) *Output[K, V] {
	d.t.Helper()
	if !d.raw.Writes(topic.Name()) {
		d.t.Fatalf("streamstest: the topology does not write to topic %s", topic.Name())
	}
	return &Output[K, V]{d, topic}
}

// Read returns the records that were written to the topic since the last call.
func (out *Output[K, V]) Read() []streams.Record[K, V] {
	out.d.t.Helper()
	var records []streams.Record[K, V]
	for _, m := range out.d.raw.Sent(out.topic.Name()) {
		r := streams.Record[K, V]{Timestamp: time.UnixMilli(m.Timestamp), Headers: m.Headers, NullKey: m.Key == nil, NullValue: m.Value == nil}
		var err error
		if m.Key != nil {
			if r.Key, err = out.topic.KeySerde().Decode(m.Key); err != nil {
				out.d.t.Fatal(err)
			}
		}
		if m.Value != nil {
			if r.Value, err = out.topic.ValueSerde().Decode(m.Value); err != nil {
				out.d.t.Fatal(err)
			}
		}
		records = append(records, r)
	}
	return records
}

// Want reads the records that were written since the last call, and fails the test unless they match want, in that
// order. Each element of want has the form "key=value", with the key and value formatted by package fmt and null
// written as "null".
func (out *Output[K, V]) Want(want ...string) {
	out.d.t.Helper()
	var got []string
	for _, r := range out.Read() {
		got = append(got, text(r.Key, r.NullKey)+"="+text(r.Value, r.NullValue))
	}
	if !slices.Equal(got, want) {
		out.d.t.Fatalf("topic %s\n got %s\nwant %s", out.topic.Name(), strings.Join(got, ", "), strings.Join(want, ", "))
	}
}

func text(v any, null bool) string {
	if null {
		return "null"
	}
	return fmt.Sprint(v)
}
