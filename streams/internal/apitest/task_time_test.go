package streams_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/streamstest"
)

func TestRestartKeepsWindowsClosed(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "dead")
	build := countWindows(streams.Tumbling(time.Minute).WithGrace(0))
	config := streams.Config{Errors: streams.ErrorHandlers{OnLate: streams.AlwaysDeadLetter, DeadLetterTopic: "dead"}}
	early := time.Now().Add(-time.Hour).UnixMilli()
	for range 3 {
		c.send("in", "a", "v", early)
	}
	c.send("in", "b", "v", early+600_000)
	c.flush()
	c.runToEnd(config, build)
	for _, value := range []string{"with the committed time", "as after Java or an earlier release"} {
		c.send("in", "a", value, early)
		c.flush()
		c.runToEnd(config, build)
		c.waitForTable("dead", map[string]string{"a": value})
		c.waitForTable("out", map[string]string{"a": "3", "b": "1"})
		c.check(nil, c.admin.CommitAllOffsets(t.Context(), "app", kadm.Offsets{"in": {0: {Topic: "in", At: 5, LeaderEpoch: -1}}}))
	}
}

func TestTimestampFarAheadClosesNoWindow(t *testing.T) {
	refuseAhead := func(e *streams.RecordError) streams.ErrorAction {
		if errors.Is(e, streams.ErrTimestampAhead) {
			return streams.Skip
		}
		return streams.Fail
	}
	config := streams.Config{MaxTimestampAhead: time.Minute, Errors: streams.ErrorHandlers{OnProcess: refuseAhead}}
	d := run(t, config, countWindows(streams.Tumbling(time.Minute).WithGrace(0)))
	for _, seconds := range []int64{1, 3000, 2} {
		streamstest.NewInput(d, topicOf("in")).Send("a", "v", time.Unix(seconds, 0))
	}
	streamstest.NewOutput(d, topicOf("out")).Want("a=1", "a=2")
}

func TestRecordWithAnOpenWindowIsNotLate(t *testing.T) {
	config := streams.Config{Errors: streams.ErrorHandlers{OnLate: streams.AlwaysDeadLetter, DeadLetterTopic: "dead"}}
	d := run(t, config, countWindows(streams.Hopping(ms(20), ms(10)).WithGrace(0)))
	in := streamstest.NewInput(d, topicOf("in"))
	in.Send("a", "now", time.UnixMilli(100))
	in.Send("a", "in one of two", time.UnixMilli(95))
	in.Send("a", "in none", time.UnixMilli(85))
	streamstest.NewOutput(d, topicOf("dead")).Want("a=in none")
}

func TestIdleTimeoutReleasesResults(t *testing.T) {
	for name, c := range map[string]struct{ input, want string }{
		"tumbling-on-close": {"in", "k 0-10=v"}, "left-join": {"L", "k=v alone"}, "suppress": {"in", "k=v"},
	} {
		d := run(t, streams.Config{IdleTimeout: time.Minute}, scripted[name])
		results := streamstest.NewOutput(d, topicOf("out"))
		streamstest.NewInput(d, topicOf(c.input)).Send("k", "v", time.UnixMilli(1))
		d.Advance(time.Minute + ms(5))
		results.Want()
		d.Advance(ms(20))
		d.Advance(time.Hour)
		results.Want(c.want)
	}
}

func TestIdleAppEmitsItsLastWindow(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	c.send("in", "k", "v", 1)
	c.flush()
	c.run(streams.Config{IdleTimeout: ms(100)}, scripted["tumbling-on-close"])
	c.waitForTable("out", map[string]string{"k 0-10": "v"})
}

func TestWindowThatClosesInABurstIsEmitted(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	for _, at := range []int64{11, 25, 35} {
		c.send("in", "k", "v", at)
	}
	c.flush()
	c.run(streams.Config{}, scripted["tumbling-on-close"])
	c.waitForTable("out", map[string]string{"k 10-20": "v", "k 20-30": "v"})
}

func TestLongerGracePeriodReopensNoWindow(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "dead")
	config := streams.Config{Errors: streams.ErrorHandlers{OnLate: streams.AlwaysDeadLetter, DeadLetterTopic: "dead"}}
	c.send("in", "a", "v", 25)
	c.flush()
	c.runToEnd(config, countWindows(streams.Tumbling(ms(10)).WithGrace(0)))
	c.send("in", "a", "late", 3)
	c.flush()
	c.run(config, countWindows(streams.Tumbling(ms(10)).WithGrace(time.Minute)))
	c.waitForTable("dead", map[string]string{"a": "late"})
}
