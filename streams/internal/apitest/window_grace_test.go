package streams_test

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func TestEveryWindowNeedsAGracePeriod(t *testing.T) {
	windows, sessions := streams.NewWindowStore("w", plain, plain), streams.NewSessionStore("s", plain, plain)
	grouped := func(b *streams.Builder) *streams.GroupedStream[string, string] { return stream(b, "in").GroupByKey() }
	cogrouped := func(b *streams.Builder) *streams.CogroupedStream[string, string] {
		return streams.Cogroup(grouped(b), first)
	}
	join := func(b *streams.Builder, w streams.JoinWindow) {
		streams.JoinStreams(stream(b, "l"), stream(b, "r"), w, first)
	}
	for name, build := range map[string]func(*streams.Builder){
		"tumbling": func(b *streams.Builder) { grouped(b).WindowedBy(streams.Tumbling(time.Second)) },
		"pointer":  func(b *streams.Builder) { grouped(b).WindowedBy(new(streams.Tumbling(time.Second))) },
		"hopping":  func(b *streams.Builder) { grouped(b).WindowedBy(streams.Hopping(time.Minute, time.Second)) },
		"sliding":  func(b *streams.Builder) { grouped(b).WindowedBySliding(streams.Sliding(time.Second)) },
		"sessions": func(b *streams.Builder) { grouped(b).WindowedBySession(streams.Sessions(time.Second)) },
		"within":   func(b *streams.Builder) { join(b, streams.Within(time.Second)) },
		"literal":  func(b *streams.Builder) { join(b, streams.JoinWindow{After: time.Second}) },
		"cogroup": func(b *streams.Builder) {
			streams.AggregateCogroupByWindow(cogrouped(b), streams.Tumbling(time.Second), start, windows)
		},
		"sliding cogroup": func(b *streams.Builder) {
			streams.AggregateCogroupBySlidingWindow(cogrouped(b), streams.Sliding(time.Second), start, windows)
		},
		"session cogroup": func(b *streams.Builder) {
			streams.AggregateCogroupBySession(cogrouped(b), streams.Sessions(time.Second), start, first, sessions)
		},
	} {
		b := streams.NewBuilder()
		build(b)
		_, err := b.Build()
		for _, want := range []string{"window_grace_test.go", "has no grace period", "version 0.9 used WithGrace(0)"} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", name, err, want)
				break
			}
		}
	}
}

// The application first runs as version 0.9 ran it, and then follows the error's advice.
func TestLongerGraceKeepsTheStateAndCountsRecordsOutOfOrder(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	count := func(grace time.Duration) func(*streams.Builder) {
		return func(b *streams.Builder) {
			windows := stream(b, "in").GroupByKey().WindowedBy(streams.Tumbling(10 * time.Second).WithGrace(grace))
			counted := streams.CountByWindow(windows, streams.NewWindowStore("n", plain, serde.Int64))
			starts := streams.ToStreamWithKey(counted, func(w streams.Windowed[string]) string { return w.Start.UTC().Format("05") })
			streams.MapValues(starts, func(n int64) string { return strings.Repeat("x", int(n)) }).To(topicOf("out"))
		}
	}
	r := c.run(streams.Config{}, count(0))
	c.send("in", "k", "v", 1000)
	c.flush()
	c.waitForTable("out", map[string]string{"00": "x"})
	r.close()

	c.run(streams.Config{}, count(time.Second))
	c.send("in", "k", "v", 10_005)
	c.send("in", "k", "v", 9_995)
	c.flush()
	c.waitForTable("out", map[string]string{"00": "xx", "10": "x"})
}
