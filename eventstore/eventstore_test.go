package eventstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

const topic = "accounts"

type fixture struct {
	*testing.T
	*Store
	ctx   context.Context
	seeds []string
}

// start creates the topic, on a new broker if there are no seeds.
func start(t *testing.T, partitions int32, seeds ...string) fixture {
	if seeds == nil {
		seeds = []string{gregortest.Start(t).Addr()}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	f := fixture{T: t, ctx: ctx, seeds: seeds}.with()
	f.create(topic, partitions, "true")
	return f
}

func (f fixture) create(name string, partitions int32, indexed string) {
	_, err := kadm.NewClient(f.connect()).CreateTopic(f.ctx, partitions, -1, map[string]*string{"key.index.enable": &indexed, "max.message.bytes": new("20000")}, name)
	f.is(err, nil)
}

func (f fixture) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.AlwaysRetryEOF(), kgo.SeedBrokers(f.seeds...))...)
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(client.Close)
	return client
}

// with returns a fixture with a client of its own.
func (f fixture) with(options ...kgo.Opt) fixture {
	f.Store = New(f.connect(options...), topic)
	return f
}

func (f fixture) is(err, want error) {
	if f.Helper(); !errors.Is(err, want) || want != ErrUnknownOutcome && errors.Is(err, ErrUnknownOutcome) {
		f.Errorf("got the error %v, want %v", err, want)
	}
}

func eventsOf(words string) (events []Event) {
	for word := range strings.FieldsSeq(words) {
		events = append(events, Event{Value: []byte(word)})
	}
	return events
}

func (f fixture) write(key string, expected Version, words string, want error) Version {
	f.Helper()
	version, err := f.Append(f.ctx, key, expected, eventsOf(words)...)
	f.is(err, want)
	return version
}

func (f fixture) has(key, words string) Version {
	f.Helper()
	events, version, err := f.Load(f.ctx, key)
	if err != nil || !slices.EqualFunc(events, strings.Fields(words), func(e Event, word string) bool { return string(e.Value) == word }) {
		f.Errorf("%s has %d events: %.200s, %v; want %.200s", key, len(events), fmt.Sprint(events), err, words)
	}
	return version
}

// count appends the number of the key's events.
func (f fixture) count(key string) {
	_, err := f.Update(f.ctx, key, func(history []Event) ([]Event, error) { return eventsOf(fmt.Sprint(len(history))), nil })
	f.is(err, nil)
}

func numbers(from, to int) (words string) {
	for n := from; n < to; n++ {
		words += fmt.Sprint(n, " ")
	}
	return words
}

func together(n int, do func(int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { do(i) })
	}
	all.Wait()
}

func TestAppendNeedsTheKeysVersion(t *testing.T) {
	f := start(t, 3)
	for _, key := range []string{"ann", "", "\xff is at version 77, not 1"} {
		if last, err := f.Last(f.ctx, key); err != nil || last.Version != None || f.has(key, "") != None {
			t.Errorf("a new key has %v, %v", last, err)
		}
		f.write(key, 0, "x", ErrConflict)
		first := f.write(key, None, "a b", nil)
		event := Event{Value: []byte("c"), Time: time.Now().Add(-time.Minute).Truncate(time.Second), Headers: []kgo.RecordHeader{{Key: "id", Value: []byte("7")}}}
		second, err := f.Append(f.ctx, key, first, event)
		f.is(err, nil)
		_, err = f.Append(f.ctx, key, first, eventsOf("x y")...)
		if conflict, is := errors.AsType[*ConflictError](err); !is || *conflict != (ConflictError{key, first, second, false}) {
			t.Errorf("got %v", err)
		}
		event.Version = f.has(key, "a b c")
		if last, err := f.Last(f.ctx, key); err != nil || fmt.Sprint(last) != fmt.Sprint(event) {
			t.Errorf("the last event is %v, %v; want %v", last, err, event)
		}
		for after, want := range map[Version]int{first: 1, second: 0, 1<<63 - 1: 0} {
			if events, version, err := f.LoadAfter(f.ctx, key, after); err != nil || len(events) != want || version != second {
				t.Errorf("after %v: %v, %v, %v", after, events, version, err)
			}
		}
	}
}

func TestLoadReadsAllPages(t *testing.T) {
	f, version := start(t, 1), None
	for n := 0; n < 2400; n += 300 {
		version = f.write("ann", version, numbers(n, n+300), nil)
	}
	f.has("ann", numbers(0, 2400))
}

func TestAppendsFailOnlyForTheirOwnFaults(t *testing.T) {
	f := start(t, 1)
	together(600, func(i int) {
		switch key := fmt.Sprint(i); {
		case i%100 == 1:
			f.write(key, None, strings.Repeat("x", 21000), kerr.MessageTooLarge)
		case i%100 == 3:
			_, err := f.Append(f.ctx, key, None, Event{}, Event{Time: time.Now().AddDate(1, 0, 0)})
			f.is(err, kerr.InvalidTimestamp)
		case i%2 == 0:
			f.write(key, 5, "x y", ErrConflict)
			f.has(key, "")
		case f.write(key, None, "a b "+key, nil) != f.has(key, "a b "+key):
			t.Errorf("the append to %s returned a wrong version", key)
		}
	})
}

func TestUpdateDecidesAgainAfterAConflict(t *testing.T) {
	f := start(t, 1)
	writers := []fixture{f, f.with(), f.with()}
	together(30, func(i int) { writers[i%3].count("ann") })
	refused := errors.New("too little money")
	for words, want := range map[string]error{"": nil, "x": refused} {
		_, err := f.Update(f.ctx, "ann", func([]Event) ([]Event, error) { return eventsOf(words), want })
		f.is(err, want)
	}
	f.has("ann", numbers(0, 30))
}

func TestOpenTransactionIsAConflict(t *testing.T) {
	f := start(t, 1)
	rival := f.connect(kgo.TransactionalID("rival"))
	f.is(rival.BeginTransaction(), nil)
	f.is(rival.ProduceSync(f.ctx, &kgo.Record{Topic: topic, Key: []byte("ann"), Value: []byte("x")}).FirstErr(), nil)
	_, err := f.Append(f.ctx, "ann", f.has("ann", ""), Event{})
	if conflict, is := errors.AsType[*ConflictError](err); !is || !conflict.InTransaction || conflict.Actual != 0 {
		t.Errorf("got %v", err)
	}
	f.is(rival.EndTransaction(f.ctx, kgo.TryAbort), nil)
	f.count("ann")
	f.has("ann", "0")
}

func TestAppendFollowsARecreatedTopic(t *testing.T) {
	f := start(t, 1)
	f.write("ann", None, "a", nil)
	recreate := func(partitions int32, indexed string) {
		_, err := kadm.NewClient(f.connect()).DeleteTopic(f.ctx, topic)
		f.is(err, nil)
		f.create(topic, partitions, indexed)
	}
	recreate(5, "true")
	together(20, func(i int) { f.write(fmt.Sprint(i), None, "a", nil) })
	recreate(2, "false")
	together(20, func(i int) { f.write(fmt.Sprint(i), None, "a", ErrNoIndex) })
}

func TestMistakesAreNamed(t *testing.T) {
	f := start(t, 1)
	f.create("plain", 1, "false")
	closed := f.connect()
	closed.Close()
	try := func(want string, s *Store, expected Version, events ...Event) {
		if _, err := s.Append(f.ctx, "ann", expected, events...); !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	try("at least one", f.Store, None)
	try("-2 is not a version", f.Store, -2, Event{})
	try("remove the header append", f.Store, None, Event{Headers: []kgo.RecordHeader{{Key: "append"}}})
	try("set key.index.enable=true", New(f.connect(), "plain"), None, Event{})
	try("does not exist", New(f.connect(), "missing"), None, Event{})
	try("closed", New(closed, topic), None, Event{})
	try("acks=all", f.with(kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite()).Store, None, Event{})
	f.has("ann", "")
}
