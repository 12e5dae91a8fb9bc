package streams_test

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/streamstest"
)

var (
	words   = streams.NewTopic("words", serde.String, serde.String)
	answers = streams.NewTopic("answers", serde.String, serde.String)
	at      = time.UnixMilli
)

// rounds multiplies the number of random inputs. "make test-long" sets GREGOR_TEST_ROUNDS.
var rounds = func() int {
	n, err := strconv.Atoi(os.Getenv("GREGOR_TEST_ROUNDS"))
	if err != nil || n < 1 {
		return 1
	}
	return n
}()

// raw returns the engine driver underlying a test driver. It works with raw bytes.
func raw(d *streamstest.Driver) *engine.Driver { return engine.Unwrap(d) }

// run starts a topology with a configuration.
func run(t *testing.T, config streams.Config, build func(b *streams.Builder), opts ...streams.BuilderOption) *streamstest.Driver {
	t.Helper()
	b := streams.NewBuilder(opts...)
	build(b)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return streamstest.NewDriver(t, topology, streamstest.WithConfig(config))
}

func TestBuildReportsAllErrorsWithPosition(t *testing.T) {
	b := streams.NewBuilder()
	s := streams.StreamFrom(b, words)
	streams.TableFrom(b, words)
	streams.StreamFrom(b, streams.NewTopic("words", serde.String, serde.Int64))
	streams.StreamFrom(b, words.WithOffsetReset(streams.Latest))
	streams.StreamFrom(b, words.WithTimestampExtractor(streams.SkipOnInvalidTimestamp))
	s.To(answers, streams.WithName("twice"))
	s.To(answers, streams.WithName("twice"))
	type secret struct{}
	streams.MapValues(s, func(string) secret { return secret{} }).GroupByKey().Reduce(func(a, _ secret) secret { return a }, streams.KVStore[string, secret]{})
	s.GroupByKey().WindowedBy(streams.Hopping(ms(5), ms(10)).WithGrace(0))
	texts, start := streams.Cogroup(s.GroupByKey(), func(_, v, agg string) string { return agg + v }), func() string { return "" }
	streams.AggregateCogroupByWindow(texts, streams.Hopping(ms(5), 0).WithGrace(0), start,
		streams.NewWindowStore("hopping", serde.String, serde.String))
	streams.AggregateCogroupBySlidingWindow(texts, streams.Sliding(ms(-3)).WithGrace(0), start,
		streams.NewWindowStore("sliding", serde.String, serde.String))
	streams.AggregateCogroupBySession(texts, streams.Sessions(0).WithGrace(0), start, func(_, a, b string) string { return a + b },
		streams.NewSessionStore("sessions", serde.String, serde.String))
	streams.TableFrom(b, topicOf("t")).Suppress(streams.UntilWindowCloses(streams.BufferConfig{EmitEarlyWhenFull: true}))
	streams.TableFrom(b, topicOf("u"), streams.NewKVStore("n", serde.String, serde.Int64))
	_, err := b.Build()
	if err == nil {
		t.Fatal("Build returned no error")
	}
	for _, want := range []string{
		"topic words is already read at", "topic words is already read with different types", "topic words is already read with a different offset reset",
		"topic words is already read with different timestamps", "duplicate node name twice", "needs a serde for streams_test.secret", "invalid windows: size 5ms, advance 10ms",
		"invalid windows: size 5ms, advance 0s", "must not be negative (got -3ms)", "must be at least 1ms (got 0s)",
		"cannot be emitted early", "needs a table with windowed keys (got string)", "store has type streams.KVStore[string,int64]",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("no error contains %q in\n%v", want, err)
		}
	}
	for _, line := range strings.Split(err.Error(), "\n") {
		if !regexp.MustCompile(`topology_test\.go:\d+: `).MatchString(line) {
			t.Errorf("no file and line in %s", line)
		}
	}
}

// A function passed to an operator is not called for a null that its parameter type, such as string, cannot represent.
// Operators that transform only the value forward such records. Operators that compute a key or an aggregate from the
// value drop them.
func TestFunctionsAreNotCalledForNullsTheyCannotRepresent(t *testing.T) {
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		s := streams.StreamFrom(b, words)
		asked := streams.MapValues(s.Filter(func(_, v string) bool { return v != "" }), strings.ToUpper)
		asked.To(answers)
		streams.SelectKey(s, value).To(topicOf("keyed"))
		counted := s.GroupByKey().Count(streams.NewKVStore("counts", serde.String, serde.Int64))
		streams.MapValues(counted.ToStream(), func(n int64) string { return fmt.Sprint(n) }).To(topicOf("counted"))
	})
	in := streamstest.NewInput(d, words)
	in.Send("k", "v", at(1))
	in.SendNull("k", at(2))
	in.SendRecord(streams.Record[string, string]{NullKey: true, Value: "x", Timestamp: at(3)})
	streamstest.NewOutput(d, answers).Want("k=V", "k=null", "null=X")
	streamstest.NewOutput(d, topicOf("keyed")).Want("v=v", "x=x")
	streamstest.NewOutput(d, topicOf("counted")).Want("k=1")
	if d.Dropped() != 3 {
		t.Errorf("%d records were dropped", d.Dropped())
	}
}

// Without an error handler, a record that cannot be processed stops the task. A handler can instead send the record to
// the dead letter topic.
func TestFailedRecordsStopTaskOrBecomeDeadLetters(t *testing.T) {
	numbers := streams.NewTopic("numbers", serde.String, serde.Int64)
	build := func(b *streams.Builder) {
		s := streams.StreamFrom(b, numbers)
		checked := streams.TryMapValues(s, func(_ string, n int64) (string, error) {
			switch n {
			case 1:
				return "", errors.New("one is invalid")
			case 2:
				panic("two panics")
			}
			return fmt.Sprint(n), nil
		})
		checked.To(answers)
		s.To(numbers2)
	}
	bad := engine.Message{Topic: "numbers", Key: []byte("k"), Value: []byte("short"), Timestamp: 7}
	d := run(t, streams.Config{}, build)
	var failure *streams.RecordError
	if err := raw(d).Feed(bad); !errors.As(err, &failure) || failure.Node != "KSTREAM-SOURCE-0000000000" || failure.Topic != "numbers" {
		t.Fatalf("the task did not stop: %v", err)
	}
	policy := streams.ErrorHandlers{OnDecode: streams.AlwaysDeadLetter, OnProcess: streams.AlwaysDeadLetter, DeadLetterTopic: "dlq"}
	d = run(t, streams.Config{Errors: policy}, build)
	if err := raw(d).Feed(bad); err != nil {
		t.Fatal(err)
	}
	in := streamstest.NewInput(d, numbers)
	for n := range int64(4) {
		in.Send("k", n, at(n))
	}
	streamstest.NewOutput(d, answers).Want("k=0", "k=3")
	streamstest.NewOutput(d, numbers2).Want("k=0", "k=1", "k=2", "k=3") // other branches still process the record
	letters := raw(d).Sent("dlq")
	if len(letters) != 3 || string(letters[0].Value) != "short" || letters[0].Timestamp != 7 {
		t.Fatalf("dead letters: %v", letters)
	}
	headers := map[string]string{}
	for _, h := range letters[2].Headers {
		headers[h.Key] = string(h.Value)
	}
	if headers["__streams.errors.topic"] != "numbers" || headers["__streams.errors.partition"] != "0" || headers["__streams.errors.offset"] != "3" ||
		headers["__streams.errors.message"] != "panic: two panics" || !strings.Contains(headers["__streams.errors.stacktrace"], "topology_test.go") {
		t.Errorf("headers of a dead letter: %v", headers)
	}
}

var numbers2 = streams.NewTopic("numbers2", serde.String, serde.Int64)

// A task that has restored its stores from the changelogs produces the same results as the task that wrote them.
func TestRestoreFromChangelog(t *testing.T) {
	for _, name := range []string{"agg/aggregate", "table/groupBy-aggregate", "window/hopping20a5-g10", "window/session10-g10", "suppress/timelimit15",
		"ss-outer/b10a10g15", "tt-outer-materialized", "st-left-versioned1000", "st-left-versioned1000-grace12", "fk-left"} {
		t.Run(name, func(t *testing.T) {
			build := func(b *streams.Builder) { recorded[family(name)](b, name) }
			first := run(t, streams.Config{}, build)
			var logs []engine.Message
			feed := func(d *streamstest.Driver, i int) {
				topic := "in"
				if !raw(d).Reads("in") {
					topic = []string{"L", "R"}[i%2]
				}
				m := engine.Message{Topic: topic, Key: []byte{"abc"[i*7%3]}, Value: fmt.Append(nil, "v", i), Timestamp: int64(i * 2)}
				if err := raw(d).Feed(m); err != nil {
					t.Fatal(err)
				}
			}
			const half = 40
			for i := range half {
				feed(first, i)
				logs = append(logs, raw(first).Logged()...)
			}
			raw(first).Sent("out")
			second := run(t, streams.Config{}, build)
			for _, m := range logs {
				if m.Timestamp == engine.NoTimestamp {
					m.Timestamp = 0 // in place of the timestamp that a producer would set
				}
				if err := raw(second).Restore(m); err != nil {
					t.Fatal(err)
				}
			}
			for i := half; i < 2*half; i++ {
				feed(first, i)
				feed(second, i)
				want, got := raw(first).Sent("out"), raw(second).Sent("out")
				if len(want) != len(got) {
					t.Fatalf("step %d: %d results, %d after the restore", i, len(want), len(got))
				}
				for j := range want {
					if string(want[j].Key) != string(got[j].Key) || string(want[j].Value) != string(got[j].Value) || want[j].Timestamp != got[j].Timestamp {
						t.Fatalf("step %d: result %s=%s, after the restore %s=%s", i, want[j].Key, want[j].Value, got[j].Key, got[j].Value)
					}
				}
			}
		})
	}
}

// lastValueProcessor stores the last value of each key. It adds the previous value to each record that it forwards.
type lastValueProcessor struct {
	store streams.KVStore[string, string]
	rows  *streams.KVState[string, string]
	c     *streams.ProcessorContext[string, string]
	stop  func()
	ticks int
}

func (p *lastValueProcessor) Init(c *streams.ProcessorContext[string, string]) error {
	p.c, p.rows = c, p.store.Open(c)
	p.stop = c.Schedule(ms(10), streams.WallClockTime, func(time.Time) error {
		if p.ticks++; p.ticks == 2 {
			p.stop()
		}
		return c.Forward(streams.Record[string, string]{Key: "tick", Value: fmt.Sprint(p.ticks), Timestamp: c.WallClockTime()})
	})
	return nil
}

func (p *lastValueProcessor) Process(r streams.Record[string, string]) error {
	before, ok := p.rows.Get(r.Key)
	p.rows.Put(r.Key, r.Value)
	m, _ := p.c.RecordMetadata()
	r.Value = fmt.Sprintf("%s after %s %v from %s/%d", r.Value, before, ok, m.Topic, m.Offset)
	return p.c.Forward(r)
}

// A processor can read and change its store, forward records with their headers, and schedule punctuations.
func TestProcessorUsesStoreAndPunctuations(t *testing.T) {
	store := streams.NewKVStore("memory", serde.String, serde.String)
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		streams.Process(streams.StreamFrom(b, words), func() streams.Processor[string, string, string, string] {
			return &lastValueProcessor{store: store}
		}, streams.WithStores(store)).To(answers)
	})
	in := streamstest.NewInput(d, words)
	in.SendRecord(streams.Record[string, string]{Key: "k", Value: "one", Timestamp: at(5), Headers: []streams.Header{{Key: "h", Value: []byte("x")}}})
	in.Send("k", "two", at(6))
	out := streamstest.NewOutput(d, answers).Read()
	if len(out) != 2 || out[0].Value != "one after  false from words/0" || out[1].Value != "two after one true from words/1" || len(out[0].Headers) != 1 {
		t.Fatalf("%+v", out)
	}
	d.Advance(ms(35)) // missed punctuations are skipped, and the second punctuation cancels the schedule
	d.Advance(ms(35))
	d.Advance(ms(35))
	streamstest.NewOutput(d, answers).Want("tick=1", "tick=2")
	if v, ok := store.Open(d).Get("k"); v != "two" || !ok {
		t.Errorf("the store has %q", v)
	}
	if logs := raw(d).Logged(); len(logs) != 2 || logs[1].Topic != "test-memory-changelog" || logs[1].Timestamp != 6 {
		t.Errorf("changelog: %v", logs)
	}
}

func TestOpenNeedsConnectedStore(t *testing.T) {
	store := streams.NewKVStore("memory", serde.String, serde.String)
	b := streams.NewBuilder()
	streams.Process(streams.StreamFrom(b, words), func() streams.Processor[string, string, string, string] { return &lastValueProcessor{store: store} }).To(answers)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := engine.NewTask(topology, streams.Config{}, engine.Options{}, nil); err == nil || !strings.Contains(err.Error(), "pass the store to WithStores") {
		t.Fatal(err)
	}
}

func TestProcessValuesKeepsKeys(t *testing.T) {
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		streams.ProcessValues(streams.StreamFrom(b, words), func() streams.Processor[string, string, string, string] { return &keyChanger{} }).To(answers)
	})
	streamstest.NewInput(d, words).Send("k", "v", at(1))
	streamstest.NewOutput(d, answers).Want("k=v!")
}

// A cache forwards its changes during a commit, when the task has no input record. ProcessValues must accept them, and
// keep their keys.
func TestProcessValuesForwardsChangesOfCachedStore(t *testing.T) {
	d := run(t, streams.Config{CacheMaxBytes: 1000}, func(b *streams.Builder) {
		latest := streams.StreamFrom(b, words).GroupByKey().Reduce(func(_, v string) string { return v }, streams.NewKVStore("latest", serde.String, serde.String).WithCaching())
		streams.ProcessValues(latest.ToStream(), func() streams.Processor[string, string, string, string] { return &keyChanger{} }).To(answers)
	})
	streamstest.NewInput(d, words).Send("k", "v", at(1))
	d.Advance(time.Minute)
	streamstest.NewOutput(d, answers).Want("k=v!")
}

type keyChanger struct {
	c *streams.ProcessorContext[string, string]
}

func (p *keyChanger) Init(c *streams.ProcessorContext[string, string]) error { p.c = c; return nil }
func (p *keyChanger) Process(r streams.Record[string, string]) error {
	r.Key, r.Value = "another", r.Value+"!"
	return p.c.Forward(r)
}

func TestSourcesReadPatternsAndSetTimestamps(t *testing.T) {
	b := streams.NewBuilder()
	any := streams.NewTopic("", serde.String, serde.String).WithWallClockTime()
	streams.StreamFromPattern(b, regexp.MustCompile("^logs-.*$"), any).To(answers)
	event := words.WithTimestampExtractor(func(r streams.Record[string, string], _ time.Time) (time.Time, error) {
		return time.Parse(time.RFC3339, r.Value)
	})
	streams.StreamFrom(b, event).To(topicOf("timed"))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	d := streamstest.NewDriver(t, topology, streamstest.WithWallClock(at(5000)))
	streamstest.NewInput(d, topicOf("logs-a")).Send("k", "v", at(1))
	if out := streamstest.NewOutput(d, answers).Read(); len(out) != 1 || out[0].Timestamp != at(5000) {
		t.Errorf("got %+v with wall clock time", out)
	}
	streamstest.NewInput(d, words).Send("k", "2026-01-02T03:04:05Z", at(1))
	if out := streamstest.NewOutput(d, topicOf("timed")).Read(); len(out) != 1 || out[0].Timestamp.UTC().Hour() != 3 {
		t.Errorf("got %+v with a timestamp extractor", out)
	}
	if err := streamstest.NewInput(d, words).TrySend(streams.Record[string, string]{Key: "k", Value: "yesterday"}); err == nil {
		t.Error("a record without a valid timestamp was accepted")
	}
}

// Like Java's UsePartitionTimeOnInvalidTimestamp, the extractor fails if the partition has had no valid timestamp yet.
func TestPartitionTimeReplacesInvalidTimestamps(t *testing.T) {
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		streams.StreamFrom(b, words.WithTimestampExtractor(streams.PartitionTimeOnInvalidTimestamp)).To(answers)
	})
	in := streamstest.NewInput(d, words)
	in.Send("k", "first", at(7))
	in.Send("k", "second", at(-1))
	if out := streamstest.NewOutput(d, answers).Read(); len(out) != 2 || out[1].Timestamp != at(7) {
		t.Errorf("got %+v", out)
	}
	d = run(t, streams.Config{}, func(b *streams.Builder) {
		streams.StreamFrom(b, words.WithTimestampExtractor(streams.PartitionTimeOnInvalidTimestamp)).To(answers)
	})
	if err := streamstest.NewInput(d, words).TrySend(streams.Record[string, string]{Key: "k", Timestamp: at(-1)}); err == nil {
		t.Error("a record with an invalid timestamp was accepted although the partition had no valid timestamp yet")
	}
}

func TestStoresWithoutSerdesInheritTopicSerdes(t *testing.T) {
	type point struct{ X, Y int } // has no default serde
	store := streams.NewKVStore[string, point]("points", nil, nil)
	topic := streams.NewTopic("in", serde.String, serde.JSON[point]())
	for name, build := range map[string]func(b *streams.Builder){
		"table":        func(b *streams.Builder) { streams.TableFrom(b, topic, store) },
		"global table": func(b *streams.Builder) { streams.GlobalTableFrom(b, topic, store) },
	} {
		t.Run(name, func(t *testing.T) {
			d := run(t, streams.Config{}, build)
			streamstest.NewInput(d, topic).Send("k", point{1, 2}, at(1))
			if p, ok := store.Open(d).Get("k"); !ok || p != (point{1, 2}) {
				t.Errorf("the store has %v, %v", p, ok)
			}
		})
	}
}

func TestLRUStoreEvictsLeastRecentlyUsedRow(t *testing.T) {
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		streams.StreamFrom(b, words).GroupByKey().Count(streams.NewKVStore("few", serde.String, serde.Int64).WithLRU(2))
	})
	in := streamstest.NewInput(d, words)
	for _, k := range []string{"a", "b", "a", "c"} {
		in.Send(k, "", at(1))
	}
	var left []string
	for k := range streams.NewKVStore("few", serde.String, serde.Int64).Open(d).All() {
		left = append(left, k)
	}
	if !slices.Equal(left, []string{"a", "c"}) {
		t.Errorf("the store has %v", left)
	}
	gone := slices.ContainsFunc(raw(d).Logged(), func(m engine.Message) bool { return string(m.Key) == "b" && m.Value == nil })
	if !gone {
		t.Error("the changelog has no tombstone for b")
	}
}

// lookupProcessor uses the value of each record as a key, and forwards the value stored under that key.
type lookupProcessor struct {
	store streams.KVStore[string, string]
	rows  *streams.KVState[string, string]
	c     *streams.ProcessorContext[string, string]
}

func (p *lookupProcessor) Init(c *streams.ProcessorContext[string, string]) error {
	p.c, p.rows = c, p.store.Open(c)
	return nil
}

func (p *lookupProcessor) Process(r streams.Record[string, string]) error {
	r.Value, _ = p.rows.Get(r.Value)
	return p.c.Forward(r)
}

// upperCaseProcessor stores records with upper-case values.
type upperCaseProcessor struct {
	store streams.KVStore[string, string]
	rows  *streams.KVState[string, string]
}

func (p *upperCaseProcessor) Init(c *streams.ProcessorContext[struct{}, struct{}]) error {
	p.rows = p.store.Open(c)
	return nil
}

func (p *upperCaseProcessor) Process(r streams.Record[string, string]) error {
	p.rows.Put(r.Key, strings.ToUpper(r.Value))
	return nil
}

func TestReadOnlyAndGlobalStoresAreFilledFromTopics(t *testing.T) {
	names, codes := streams.NewKVStore("names", serde.String, serde.String), streams.NewKVStore("codes", serde.String, serde.String)
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		streams.AddReadOnlyStore(b, topicOf("names"), names)
		streams.AddGlobalStore(b, topicOf("codes"), codes, func() streams.Processor[string, string, struct{}, struct{}] { return &upperCaseProcessor{store: codes} })
		lookup := func(s streams.KVStore[string, string]) func() streams.Processor[string, string, string, string] {
			return func() streams.Processor[string, string, string, string] { return &lookupProcessor{store: s} }
		}
		s := streams.StreamFrom(b, words)
		streams.Process(s, lookup(names), streams.WithStores(names)).To(answers)
		streams.Process(s, lookup(codes)).To(answers)
	})
	streamstest.NewInput(d, topicOf("names")).Send("x", "a name", at(1))
	streamstest.NewInput(d, topicOf("codes")).Send("x", "a code", at(1))
	streamstest.NewInput(d, words).Send("k", "x", at(2))
	streamstest.NewOutput(d, answers).Want("k=a name", "k=A CODE")
	if logs := raw(d).Logged(); len(logs) > 0 {
		t.Errorf("the topics serve as changelogs, but the task also wrote the changelog records %v", logs)
	}
}

func TestProcessorWrapperSurroundsEachNode(t *testing.T) {
	var seen []string
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		streams.StreamFrom(b, words).Filter(yes, streams.WithName("keep")).To(answers, streams.WithName("end"))
	}, streams.WithProcessorWrapper(func(node string, process func()) {
		seen = append(seen, "before "+node)
		process()
		seen = append(seen, "after "+node)
	}))
	streamstest.NewInput(d, words).Send("k", "v", at(1))
	if got := strings.Join(seen, ", "); got != "before keep, before end, after end, after keep" {
		t.Error(got)
	}
}

func TestPartitionerChoosesPartitions(t *testing.T) {
	where := map[string][]int{"all": {0, 1, 2}, "none": {}, "key": nil}
	b := streams.NewBuilder()
	streams.StreamFrom(b, words).To(answers.WithPartitioner(func(r streams.Record[string, string], n int) []int {
		if n != 3 {
			t.Errorf("%d partitions", n)
		}
		return where[r.Value]
	}))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	d, err := engine.NewDriver(topology, streams.Config{}, engine.Options{Partitions: func(string) int { return 3 }})
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []string{"all", "none", "key"} {
		if err := d.Feed(engine.Message{Topic: "words", Key: []byte("k"), Value: []byte(v), Timestamp: 1}); err != nil {
			t.Fatal(err)
		}
	}
	var got []int32
	for _, m := range d.Sent("answers") {
		got = append(got, m.Partition)
	}
	if !slices.Equal(got, []int32{0, 1, 2, -1}) {
		t.Errorf("partitions %v", got)
	}
}

// days defines windows of calendar days in a time zone, which are 23 to 25 hours long.
type days struct{ zone *time.Location }

func (d days) Size() time.Duration        { return 25 * time.Hour }
func (d days) GracePeriod() time.Duration { return 0 }
func (d days) WindowsFor(t time.Time) iter.Seq2[time.Time, time.Time] {
	y, m, day := t.In(d.zone).Date()
	return func(yield func(_, _ time.Time) bool) {
		yield(time.Date(y, m, day, 0, 0, 0, 0, d.zone), time.Date(y, m, day+1, 0, 0, 0, 0, d.zone))
	}
}

func TestCustomWindowsCanHaveDifferentSizes(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		g := streams.StreamFrom(b, words).GroupByKey().WindowedBy(days{zone}).EmitOnWindowClose()
		table := streams.CountByWindow(g, streams.NewWindowStore("days", serde.String, serde.Int64))
		streams.ToStreamWithKey(table, func(w streams.Windowed[string]) string {
			return fmt.Sprintf("%s %s %v", w.Key, w.Start.In(zone).Format("Jan 2"), w.End.Sub(w.Start))
		}).To(numbers2)
	})
	in := streamstest.NewInput(d, words)
	for hour := range 80 { // daylight saving time starts on 29 March 2026
		in.Send("k", "v", time.Date(2026, 3, 28, 0, 0, 0, 0, zone).Add(time.Duration(hour)*time.Hour))
	}
	streamstest.NewOutput(d, numbers2).Want("k Mar 28 24h0m0s=24", "k Mar 29 23h0m0s=23", "k Mar 30 24h0m0s=24")
}
