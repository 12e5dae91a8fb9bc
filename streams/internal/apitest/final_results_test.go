package streams_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/streamstest"
)

// feedAll feeds lines of the form "topic key value time".
func feedAll(t *testing.T, d *streamstest.Driver, lines ...string) {
	t.Helper()
	for _, line := range lines {
		words := strings.Fields(line)
		feedOne(t, d, words[0], words[1], words[2], int64(atoi(words[3])))
	}
}

func wantSent(t *testing.T, d *streamstest.Driver, topic string, want ...string) {
	t.Helper()
	if got := sentTo(d, topic); !slices.Equal(got, want) {
		t.Errorf("%s has %v, want %v", topic, got, want)
	}
}

func leftJoinOf(b *streams.Builder, w streams.JoinWindow, opts ...streams.Option) *streams.Stream[str, str] {
	return streams.LeftJoinStreams(streams.StreamFrom(b, left), streams.StreamFrom(b, right), w, leftJoined, opts...).WithSerdes(strs, strs)
}

func TestRecordIsUnmatchedOnlyAfterItsGracePeriod(t *testing.T) {
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		leftJoinOf(b, streams.JoinWindow{Before: time.Second, After: 3 * time.Second, Grace: 30 * time.Second}).To(out)
	})
	feedAll(t, d, "R z r0 20000", "L a l1 10000", "L b l2 10000", "R a r3 11000", "R z r4 43000")
	wantSent(t, d, "out", "a=l1+r3")
	feedAll(t, d, "R z r5 43001")
	wantSent(t, d, "out", "b=l2+null")
}

func TestUnmatchedRecordGetsNoLateMatch(t *testing.T) {
	d := run(t, streams.Config{}, func(b *streams.Builder) { leftJoinOf(b, streams.Within(ms(10)).WithGrace(0)).To(out) })
	feedAll(t, d, "L a l0 10", "L b l1 10", "R b r2 19", "R z r3 21", "R a r4 15", "R a r5 16", "R b r6 15")
	wantSent(t, d, "out", "b=l1+r2", "a=l0+null", "b=l1+r6")
}

func TestJoinPassesLateRecordsOnOnlyIfAsked(t *testing.T) {
	config := streams.Config{Errors: streams.ErrorHandlers{OnLate: streams.AlwaysDeadLetter, DeadLetterTopic: "late"}}
	for _, isAsked := range []bool{false, true} {
		d := run(t, config, func(b *streams.Builder) {
			var opts []streams.Option
			if isAsked {
				opts = append(opts, streams.WithOnLate())
			}
			streams.JoinStreams(streams.StreamFrom(b, left), streams.StreamFrom(b, right), streams.Within(ms(10)).WithGrace(0), joined,
				opts...).To(out)
		})
		feedAll(t, d, "R a r0 5", "R a r1 20", "R z r2 30", "L a l3 12", "L z l4 30")
		if isAsked {
			wantSent(t, d, "out", "z=l4+r2")
			wantSent(t, d, "late", "a=l3")
		} else {
			wantSent(t, d, "out", "a=l3+r1", "z=l4+r2")
			wantSent(t, d, "late")
		}
	}
}

func TestClosedSessionIsFinal(t *testing.T) {
	config := streams.Config{IdleTimeout: time.Second, Errors: streams.ErrorHandlers{OnLate: streams.AlwaysDeadLetter, DeadLetterTopic: "late"}}
	for _, isIdle := range []bool{false, true} {
		d := run(t, config, func(b *streams.Builder) {
			sessions := grouping(b).WindowedBySession(streams.Sessions(3 * time.Second).WithGrace(0)).EmitOnWindowClose()
			finishCounts(streams.CountBySession(sessions, streams.SessionStore[str, int64]{}))
		})
		feedAll(t, d, "in a one 0", "in a two 1000")
		if isIdle {
			d.Advance(4100 * time.Millisecond)
		} else {
			feedAll(t, d, "in b other 4100")
		}
		wantSent(t, d, "out", "a@0/1000=2")
		feedAll(t, d, "in a three 3900", "in c other 7000")
		wantSent(t, d, "out")
		wantSent(t, d, "late", "a=three")
	}
}

func countBehindJoin(b *streams.Builder, isRekeyed bool) {
	joined := leftJoinOf(b, streams.JoinWindow{Before: time.Second, After: 3 * time.Second, Grace: 2 * time.Second})
	if isRekeyed {
		joined = streams.SelectKey(joined, func(_, _ str) str { return s("all") }).WithSerdes(strs, strs)
	}
	windows := joined.GroupByKey().WindowedBy(streams.Tumbling(5 * time.Second).WithGrace(0)).EmitOnWindowClose()
	finishCounts(streams.CountByWindow(windows, streams.NewWindowStore("counts", strs, serde.Int64)))
}

func TestWindowWaitsForUnmatchedRecords(t *testing.T) {
	for key, isRekeyed := range map[string]bool{"a": false, "all": true} {
		d := run(t, streams.Config{IdleTimeout: time.Second}, func(b *streams.Builder) { countBehindJoin(b, isRekeyed) })
		feedAll(t, d, "L a l0 1900", "R a r1 5100", "L a l2 5100")
		wantSent(t, d, "out")
		d.Advance(2 * time.Second)
		wantSent(t, d, "out")
		d.Advance(time.Second)
		wantSent(t, d, "out", key+"@0/5000=1")
	}
}

// Records arrive while the application runs, and every other one has no partner.
func TestLiveWindowsCountTheUnmatchedRecordsOfOtherTasks(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		for _, partitions := range []int32{1, 3} {
			c := startCluster(t, map[string]int32{"L": partitions, "R": partitions, "out": 1})
			config.IdleTimeout = 3 * time.Second
			r := c.run(config, func(b *streams.Builder) {
				w := streams.JoinWindow{Before: ms(20), After: ms(300), Grace: ms(200)}
				joined := streams.LeftJoinStreams(stream(b, "L"), stream(b, "R"), w, func(_, l string, _ *string) string { return l })
				byValue := streams.SelectKey(joined, func(_, v string) string { return v }).WithSerdes(plain, plain)
				windows := byValue.GroupByKey().WindowedBy(streams.Tumbling(ms(100)).WithGrace(0)).EmitOnWindowClose()
				counted := streams.CountByWindow(windows, streams.NewWindowStore("counts", plain, serde.Int64))
				streams.Map(counted.ToStream(), func(w streams.Windowed[string], n int64) (string, string) {
					return fmt.Sprint(w.Start.UnixMilli()), fmt.Sprint(n)
				}).To(topicOf("out"))
			})
			c.waitUntilCommitted(r)
			want := map[string]string{}
			for i := range int64(100) {
				c.send("L", fmt.Sprint(i), "all", 10*i)
				if i%2 == 0 {
					c.send("R", fmt.Sprint(i), "partner", 10*i)
				}
				want[fmt.Sprint(i/10*100)] = "10"
				if i%20 == 19 {
					c.flush()
					c.waitUntilCommitted(r)
				}
			}
			c.waitForTable("out", want)
			r.close()
		}
	})
}

func TestLookupDoesNotWaitForHourlyRows(t *testing.T) {
	for _, grace := range []time.Duration{0, time.Second} {
		topology := topologyOf(t, func(b *streams.Builder) {
			hours := stream(b, "in").GroupByKey().WindowedBy(streams.Tumbling(time.Hour).WithGrace(0)).EmitOnWindowClose()
			totals := streams.ReduceByWindow(hours, addUp, streams.NewWindowStore("hours", plain, plain))
			rows := streams.ToStreamWithKey(totals, func(w streams.Windowed[string]) string { return w.Key }).ToTable(kv("rows").WithHistory(2 * time.Hour))
			var opts []streams.Option
			if grace > 0 {
				opts = append(opts, streams.WithJoinGrace(grace))
			}
			streams.LeftJoinStreamTable(stream(b, "L"), rows, func(_, v string, _ *string) string { return v }, opts...).To(topicOf("out"))
		})
		d := streamstest.NewDriver(t, topology)
		feedAll(t, d, "in k 1 10", "L k first 5000", "L k second 7000")
		if got := sentTo(d, "out"); !slices.Contains(got, "k=first") {
			t.Errorf("with a grace period of %v, the results are %v", grace, got)
		}
		var log deployLog
		if _, err := streams.NewApp(topology, streams.Config{ApplicationID: "app", Brokers: []string{"localhost:1"}, Logger: log.logger(t)}); err != nil {
			t.Fatal(err)
		}
		if !log.has("needed_grace=1h0m0s") {
			t.Errorf("with a grace period of %v, nothing warns of the held rows", grace)
		}
	}
}

func TestCachedWindowsAreSuppressedUntilTheirLastUpdate(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	build := func(b *streams.Builder) {
		windows := stream(b, "in").GroupByKey().WindowedBy(streams.Tumbling(ms(100)).WithGrace(ms(10)))
		counted := streams.CountByWindow(windows, streams.NewWindowStore("counts", plain, serde.Int64).WithCaching())
		streams.Map(counted.Suppress(streams.UntilWindowCloses(streams.BufferConfig{})).ToStream(),
			func(w streams.Windowed[string], n int64) (string, string) { return w.Key, fmt.Sprint(n) }).To(topicOf("out"))
	}
	c.send("in", "a", "v", 90)
	c.flush()
	c.runToEnd(streams.Config{}, build)
	c.send("in", "b", "v", 101)
	c.send("in", "a", "v", 95)
	c.send("in", "b", "v", 150)
	c.flush()
	c.runToEnd(streams.Config{}, build)
	if got := c.committedResults(); len(got) != 1 || printed(got[0].Value) != "2" {
		t.Errorf("got the final results %v, want only a=2", got)
	}
}

func TestStartNamesTheGracePeriodThatAWindowNeeds(t *testing.T) {
	t.Parallel()
	for _, grace := range []time.Duration{time.Second, 5 * time.Second} {
		topology := topologyOf(t, func(b *streams.Builder) {
			leftJoinOf(b, streams.JoinWindow{After: 3 * time.Second, Grace: 2 * time.Second}).To(in)
			finishCounts(streams.CountByWindow(grouping(b).WindowedBy(streams.Tumbling(time.Minute).WithGrace(grace)), streams.WindowStore[str, int64]{}))
		})
		var log deployLog
		if _, err := streams.NewApp(topology, streams.Config{ApplicationID: "app", Brokers: []string{"localhost:1"}, Logger: log.logger(t)}); err != nil {
			t.Fatal(err)
		}
		if warns := log.has("topic=in needed_grace=5s"); warns != (grace < 5*time.Second) {
			t.Errorf("with a grace period of %v, the warning is there: %v", grace, warns)
		}
	}
}

func TestLookupBeforeTheHistoryIsReported(t *testing.T) {
	t.Parallel()
	c, log := startInOut(t, "rows"), new(deployLog)
	build := func(b *streams.Builder) {
		streams.JoinStreamTable(stream(b, "in"), table(b, "rows", kv("rows").WithHistory(ms(10))), first).To(topicOf("out"))
	}
	c.send("rows", "k", "old", 10)
	c.send("rows", "k", "new", 100)
	c.send("in", "other", "v", 101)
	c.send("in", "k", "v", 50)
	c.flush()
	c.runToEnd(streams.Config{Logger: log.logger(t)}, build)
	if !log.has("older than the history of their table") {
		t.Error("nothing says why the record has found no row")
	}
}
