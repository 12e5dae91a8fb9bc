package streams_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/streamstest"
)

// These tests cover differences that were found by running this package side by side with Kafka Streams; see
// test/compat/streams.

// feedOne feeds one record to the topology. The key "null" stands for a null key.
func feedOne(t *testing.T, d *streamstest.Driver, topic, key, value string, at int64, headers ...streams.Header) {
	t.Helper()
	m := engine.Message{Topic: topic, Value: []byte(value), Timestamp: at, Headers: headers}
	if key != "null" {
		m.Key = []byte(key)
	}
	if err := raw(d).Feed(m); err != nil {
		t.Fatal(err)
	}
}

func sentTo(d *streamstest.Driver, topic string) (all []string) {
	for _, m := range raw(d).Sent(topic) {
		all = append(all, fmt.Sprintf("%s=%s", printed(text(m.Key)), printed(text(m.Value))))
	}
	return all
}

// Records without a key pass through a repartition topic if any later operator is a left or outer join. Otherwise they
// are dropped (KIP-962).
func TestRepartitionKeepsNullKeysForLeftJoins(t *testing.T) {
	moved := func(b *streams.Builder) *streams.Stream[str, str] {
		return streams.StreamFrom(b, in).Repartition(streams.WithName("moved"))
	}
	for name, c := range map[string]struct {
		build func(b *streams.Builder)
		want  []string
	}{
		"no join": {func(b *streams.Builder) { moved(b).To(out) }, nil},
		"inner join": {func(b *streams.Builder) {
			streams.JoinStreamTable(moved(b), streams.TableFrom(b, right), joined).To(out)
		}, nil},
		"left join": {func(b *streams.Builder) {
			streams.LeftJoinStreamTable(moved(b), streams.TableFrom(b, right), leftJoined).To(out)
		}, []string{"null=v+null"}},
		"left join after other operators": {func(b *streams.Builder) {
			again := streams.SelectKey(moved(b), func(k, _ str) str { return k })
			streams.LeftJoinStreamTable(streams.MapValues(again, func(v str) str { return plus(v, "!") }), streams.TableFrom(b, right), leftJoined).To(out)
		}, []string{"null=v!+null"}},
		"left join with a global table": {func(b *streams.Builder) {
			key := func(k, _ str) (str, bool) { return k, k != nil }
			streams.LeftJoinStreamGlobalTable(moved(b), streams.GlobalTableFrom(b, right), key, leftJoined).To(out)
		}, []string{"null=v+null"}},
		"right side of a left join": {func(b *streams.Builder) {
			streams.LeftJoinStreams(streams.StreamFrom(b, left), moved(b), streams.Within(ms(10)).WithGrace(0), leftJoined).To(out)
		}, nil},
		"outer join": {func(b *streams.Builder) {
			streams.OuterJoinStreams(streams.StreamFrom(b, left), moved(b), streams.Within(ms(10)).WithGrace(0), outerJoined).To(out)
		}, []string{"null=null+v"}},
	} {
		d := run(t, streams.Config{}, c.build)
		feedOne(t, d, "in", "null", "v", 1)
		if got := sentTo(d, "out"); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
		forwarded := c.want != nil || name == "right side of a left join"
		if got := raw(d).Sent("test-moved-repartition"); (len(got) == 1) != forwarded {
			t.Errorf("%s: the repartition topic has %d records", name, len(got))
		}
	}
}

// As in Java, record headers are written to the changelog of a join's window store, but not to the changelog of the
// store for unmatched records. An updated window result carries the headers of the record that caused the update, and
// an updated session result has none.
func TestHeadersMatchJava(t *testing.T) {
	header := streams.Header{Key: "h", Value: []byte("1")}
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		streams.LeftJoinStreams(streams.StreamFrom(b, left), streams.StreamFrom(b, right), streams.Within(ms(10)).WithGrace(0), leftJoined,
			streams.WithStoreName("j")).To(out)
	})
	feedOne(t, d, "L", "k", "v", 1, header)
	for _, m := range raw(d).Logged() {
		want := 0
		if m.Topic == "test-j-this-join-store-changelog" {
			want = 1
		}
		if len(m.Headers) != want {
			t.Errorf("%s has headers %v", m.Topic, m.Headers)
		}
	}
	for name, windows := range map[string]func(g *streams.GroupedStream[str, str]) *streams.Table[streams.Windowed[str], int64]{
		"session": func(g *streams.GroupedStream[str, str]) *streams.Table[streams.Windowed[str], int64] {
			return streams.CountBySession(g.WindowedBySession(streams.Sessions(ms(10)).WithGrace(0)), streams.SessionStore[str, int64]{})
		},
		"window": func(g *streams.GroupedStream[str, str]) *streams.Table[streams.Windowed[str], int64] {
			return streams.CountByWindow(g.WindowedBy(streams.Tumbling(ms(10)).WithGrace(0)), streams.WindowStore[str, int64]{})
		},
	} {
		d := run(t, streams.Config{}, func(b *streams.Builder) { finishCounts(windows(streams.StreamFrom(b, in).GroupByKey())) })
		feedOne(t, d, "in", "k", "v", 1, header)
		for _, m := range raw(d).Sent("out") {
			if (len(m.Headers) == 0) != (name == "session") {
				t.Errorf("the result of a %s has headers %v", name, m.Headers)
			}
		}
	}
}

// If a record had no join match before a restart, its result is emitted as soon as stream time passes its window.
func TestUnmatchedRecordsAreEmittedAfterRestart(t *testing.T) {
	build := func(b *streams.Builder) {
		w := streams.Within(ms(10)).WithGrace(0)
		streams.LeftJoinStreams(streams.StreamFrom(b, left), streams.StreamFrom(b, right), w, leftJoined, streams.WithStoreName("j")).To(out)
	}
	first := run(t, streams.Config{}, build)
	feedOne(t, first, "L", "a", "1", 1)
	feedOne(t, first, "L", "b", "2", 5)
	second := run(t, streams.Config{}, build)
	for _, m := range raw(first).Logged() {
		if err := raw(second).Restore(m); err != nil {
			t.Fatal(err)
		}
	}
	feedOne(t, second, "R", "z", "0", 13)
	if got := sentTo(second, "out"); !slices.Equal(got, []string{"a=1+null"}) {
		t.Errorf("at 13: %v", got)
	}
	feedOne(t, second, "R", "z", "0", 16)
	if got := sentTo(second, "out"); !slices.Equal(got, []string{"b=2+null"}) {
		t.Errorf("at 16: %v", got)
	}
}

// A join's changelogs are not compacted, because each changelog key is written only once.
func TestWindowChangelogConfigsMatchJavaWithoutRetention(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "other": 1, "out": 1})
	c.run(streams.Config{}, func(b *streams.Builder) {
		from := stream(b, "in")
		byWindow := streams.NewWindowStore("w", plain, plain)
		ended := streams.ReduceByWindow(from.GroupByKey().WindowedBy(streams.Tumbling(ms(20)).WithGrace(ms(10))).EmitOnWindowClose(), reduceText, byWindow)
		ended.ToStream().ForEach(func(streams.Windowed[string], string) {})
		slid := streams.ReduceByWindow(from.GroupByKey().WindowedBySliding(streams.Sliding(ms(20)).WithGrace(ms(10))).EmitOnWindowClose(), reduceText, streams.NewWindowStore("s", plain, plain))
		slid.ToStream().ForEach(func(streams.Windowed[string], string) {})
		gone := streams.ReduceBySession(from.GroupByKey().WindowedBySession(streams.Sessions(ms(20)).WithGrace(ms(10))).EmitOnWindowClose(), reduceText, streams.NewSessionStore("g", plain, plain))
		gone.ToStream().ForEach(func(streams.Windowed[string], string) {})
		streams.JoinStreams(from, stream(b, "other"), streams.Within(ms(20)).WithGrace(0), first,
			streams.WithStoreName("j")).To(topicOf("out"))
	})
	c.send("in", "k", "v", time.Now().UnixMilli())
	c.send("other", "k", "v", time.Now().UnixMilli())
	c.flush()
	c.waitForTable("out", map[string]string{"k": "v"})
	for topic, want := range map[string]string{
		"app-w-changelog":                 "cleanup.policy=compact,delete message.timestamp.type=CreateTime retention.bytes=-1 retention.ms=-1",
		"app-s-changelog":                 "cleanup.policy=compact,delete message.timestamp.type=CreateTime retention.bytes=-1 retention.ms=-1",
		"app-g-changelog":                 "cleanup.policy=compact,delete message.timestamp.type=CreateTime retention.bytes=-1 retention.ms=-1",
		"app-j-this-join-store-changelog": "cleanup.policy=delete message.timestamp.type=CreateTime retention.bytes=-1 retention.ms=-1",
	} {
		if got := c.topicConfig(topic); got != want {
			t.Errorf("%s has settings %s, want %s", topic, got, want)
		}
	}
}

func reduceText(agg, v string) string { return agg + v }

// Records from multiple topics are processed in the order of their extracted timestamps.
func TestInputsAreProcessedByTimestamp(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"L": 1, "R": 1, "out": 1})
	byValue := func(r streams.Record[string, string], _ time.Time) (time.Time, error) {
		n, err := strconv.Atoi(r.Value)
		return time.UnixMilli(int64(n)), err
	}
	// For each key, the record in R has a lower extracted timestamp than the one in L, although its Kafka timestamp is
	// higher.
	for i := range 20 {
		c.send("L", fmt.Sprint(i), fmt.Sprint(10*i+5), 1)
		c.send("R", fmt.Sprint(i), fmt.Sprint(10*i), int64(1000+i))
	}
	c.send("R", "0", "7", 2000)
	c.flush()
	c.run(streams.Config{}, func(b *streams.Builder) {
		rows := streams.TableFrom(b, topicOf("R").WithTimestampExtractor(byValue))
		streams.LeftJoinStreamTable(streams.StreamFrom(b, topicOf("L").WithTimestampExtractor(byValue)), rows, func(_, l string, row *string) string {
			if row == nil {
				return l + " early"
			}
			return l + " " + *row
		}).To(topicOf("out"))
	})
	want := map[string]string{}
	for i := range 20 {
		want[fmt.Sprint(i)] = fmt.Sprintf("%d %d", 10*i+5, 10*i)
	}
	c.waitForTable("out", want)
}

// A read-only store reflects only the records that the task has processed so far.
func TestReadOnlyStoreHasNoLaterRows(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"names": 1, "in": 1, "out": 1})
	names := streams.NewKVStore("names", plain, plain)
	build := func(b *streams.Builder) {
		streams.AddReadOnlyStore(b, topicOf("names"), names)
		streams.Process(stream(b, "in"), func() streams.Processor[string, string, string, string] { return &lookupProcessor{store: names} }, streams.WithStores(names)).To(topicOf("out"))
	}
	c.send("names", "x", "first", 10)
	c.send("names", "x", "second", 30)
	c.send("in", "a", "x", 20)
	c.send("in", "b", "x", 40)
	c.flush()
	first := c.run(streams.Config{}, build)
	c.waitForTable("out", map[string]string{"a": "first", "b": "second"})
	first.close()
	c.send("names", "x", "third", 60)
	c.send("in", "c", "x", 50)
	c.send("in", "d", "x", 70)
	c.flush()
	c.run(streams.Config{}, build)
	c.waitForTable("out", map[string]string{"a": "first", "b": "second", "c": "second", "d": "third"})
}
