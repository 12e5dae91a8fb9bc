package streams_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
)

// startInOut starts a cluster with the topics "in" and "out", and others, each with one partition.
func startInOut(t *testing.T, others ...string) *cluster {
	topics := map[string]int32{"in": 1, "out": 1}
	for _, name := range others {
		topics[name] = 1
	}
	return startCluster(t, topics, gregortest.With("auto.create.topics.enable", "false"))
}

func bothProtocols(t *testing.T, test func(t *testing.T, config streams.Config)) {
	t.Parallel()
	for name, protocol := range map[string]streams.GroupProtocol{"classic": streams.ClassicProtocol, "streams": streams.StreamsProtocol} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, streams.Config{GroupProtocol: protocol, StateDir: t.TempDir()})
		})
	}
}

func printCounts(table *streams.Table[string, int64]) {
	streams.MapValues(table.ToStream(), func(n int64) string { return fmt.Sprint(n) }).To(topicOf("out"))
}

func countOnDisk(b *streams.Builder) {
	printCounts(stream(b, "in").GroupByKey().Count(counts("n").WithBackend(diskstore.Pebble)))
}

// sendKeys writes a record to "in" for each letter.
func (c *cluster) sendKeys(letters string) {
	for _, key := range letters {
		c.send("in", string(key), "v", time.Now().UnixMilli())
	}
	c.flush()
}

func (c *cluster) check(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) recreate(topic string) {
	c.check(c.admin.DeleteTopic(c.t.Context(), topic))
	c.client.PurgeTopicsFromClient(topic)
	c.create(topic, 1)
}

func (c *cluster) trim(topic string, before int64) {
	c.check(c.admin.DeleteRecords(c.t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: before}}}))
}

// wantFailure waits until the instance has stopped with an error that contains all the given texts.
func (r *instance) wantFailure(texts ...string) (err error) {
	r.t.Helper()
	select {
	case err = <-r.done:
		r.done <- nil
	case <-time.After(time.Minute):
		r.t.Fatalf("the app is still running, but should fail with %q", texts)
	}
	for _, text := range texts {
		if !strings.Contains(fmt.Sprint(err), text) {
			r.t.Fatalf("got the error %v, want %q", err, text)
		}
	}
	return err
}

func (r *instance) waitUntilRunning() {
	r.t.Helper()
	waitUntil(r.t, "running tasks", func() bool { return r.app.State() == streams.StateRunning && len(r.app.Tasks()) > 0 })
}

func TestStateDirectoryOfAnotherChangelogIsDiscarded(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	first, second := t.TempDir(), t.TempDir()
	count := func(dir, keys string, want map[string]string) {
		c.sendKeys(keys)
		r := c.run(streams.Config{StateDir: dir, Errors: streams.ErrorHandlers{OnGap: skipGap}}, countOnDisk)
		c.waitForTable("out", want)
		r.close()
		c.recreate("out")
	}
	count(first, "aaaaa", map[string]string{"a": "5"})
	c.check(c.admin.DeleteGroup(t.Context(), "app"))
	c.check(c.admin.DeleteTopic(t.Context(), "app-n-changelog"))
	c.recreate("in")
	count(second, "bbbccccc", map[string]string{"b": "3", "c": "5"})
	count(first, "ab", map[string]string{"a": "1", "b": "4"})
}

func TestRecreatedInputIsReadFromItsStart(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t)
		config.AtLeastOnce, config.CommitInterval, config.Errors.OnGap = true, time.Hour, skipGap
		r := c.run(config, countOnDisk)
		c.sendKeys("aaa")
		c.waitForTable("out", map[string]string{"a": "3"})
		c.recreate("in")
		c.sendKeys(strings.Repeat("b", 120))
		c.waitForTable("out", map[string]string{"a": "3", "b": "120"})
		if gaps := r.app.Metrics().Gaps; gaps != 1 {
			t.Errorf("got %d gaps", gaps)
		}
	})
}

func TestLatestCommitsItsStart(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t)
		build := func(b *streams.Builder) {
			streams.StreamFrom(b, topicOf("in").WithOffsetReset(streams.Latest)).To(topicOf("out"))
		}
		c.sendKeys("x")
		r := c.run(config, build)
		r.waitUntilRunning()
		r.close()
		c.sendKeys("abc")
		c.run(config, build)
		c.waitForTable("out", map[string]string{"a": "v", "b": "v", "c": "v"})
	})
}

func rowOf(_, _, row string) string { return row }

func TestTableComesFirstOnATie(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "a", "t")
	for _, topic := range []string{"in", "a", "t"} {
		c.send(topic, "k", topic, 1000)
	}
	c.flush()
	c.run(streams.Config{}, func(b *streams.Builder) {
		streams.JoinStreamTable(streams.JoinStreamTable(stream(b, "in"), table(b, "a"), rowOf), table(b, "t"), rowOf).To(topicOf("out"))
	})
	c.waitForTable("out", map[string]string{"k": "t"})
}

func TestBusyJoinOutlastsAnOutage(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	c := connect(t, broker.Addr(), map[string]int32{"in": 1, "rows": 1, "out": 1})
	c.send("rows", "k", "row", 1)
	for range 300 {
		c.send("in", "k", "v", 2)
	}
	c.flush()
	var delay atomic.Int64
	delay.Store(20)
	r := c.run(streams.Config{CommitInterval: 3 * time.Second}, func(b *streams.Builder) {
		slow := stream(b, "in").Peek(func(_, _ string) { time.Sleep(ms(int(delay.Load()))) })
		printCounts(streams.JoinStreamTable(slow, table(b, "rows"), rowOf).GroupByKey().Count(counts("n")))
	})
	waitUntil(t, "the first results", func() bool {
		n, _, _ := counts("n").Query(r.app, "k")
		return n > 0
	})
	broker.Stop()
	time.Sleep(2 * time.Second)
	delay.Store(0)
	broker.Restart()
	c.waitForTable("out", map[string]string{"k": "300"})
}

// The backlog would take half an hour, which is far beyond the test's patience.
func TestBacklogOfSlowRecordsHoldsNothingUp(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c := startCluster(t, map[string]int32{"in": 2, "out": 1})
		c.sendKeys(strings.Repeat("abcd", 2000))
		var delay atomic.Int64
		delay.Store(200)
		build := func(b *streams.Builder) {
			slow := stream(b, "in").Peek(func(_, _ string) { time.Sleep(ms(int(delay.Load()))) })
			printCounts(slow.GroupByKey().Count(counts("n")))
		}
		config.Workers, config.StateDir = 1, ""
		first := c.run(config, build)
		waitUntil(t, "commits of both tasks", func() bool {
			tasks := first.app.Metrics().Tasks
			return len(tasks) == 2 && tasks[0].Inputs[0].Committed > 0 && tasks[1].Inputs[0].Committed > 0
		})
		if n, _, err := counts("n").Query(first.app, "a"); n == 0 || err != nil {
			t.Errorf("got %d, %v", n, err)
		}
		c.run(config, build).waitUntilRunning()
		delay.Store(0)
		c.waitForTable("out", map[string]string{"a": "2000", "b": "2000", "c": "2000", "d": "2000"})
	})
}

func TestQueryDoesNotDenyAKeyDuringARestore(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 2, "out": 1})
	held := c.sendNow("in", "a", "v")
	r := c.run(streams.Config{StateDir: t.TempDir()}, countOnDisk)
	c.waitForTable("out", map[string]string{"a": "1"})
	r.close()

	restoring := make(chan struct{})
	finish := sync.OnceFunc(func() { close(restoring) })
	defer finish()
	var states []streams.State
	config := streams.Config{StateDir: t.TempDir(), OnStateChange: func(_, to streams.State) { states = append(states, to) }}
	config.OnRestoreEnd = func(task streams.TaskID, _ int, _ time.Duration) {
		if task.Partition == held {
			<-restoring
		}
	}
	r = c.run(config, countOnDisk)
	waitUntil(t, "the other task", func() bool { return len(r.app.Tasks()) == 1 && r.app.State() == streams.StateRestoring })
	if n, ok, err := counts("n").Query(r.app, "a"); !errors.Is(err, streams.ErrStoreUnavailable) {
		t.Errorf("got %d, %v, %v", n, ok, err)
	}
	if err := counts("n").QueryLocal(r.app, func(string, int64) bool { return true }); !errors.Is(err, streams.ErrStoreUnavailable) {
		t.Errorf("got %v for all rows", err)
	}
	finish()
	r.waitUntilRunning()
	r.close()
	if !slices.Equal(states, []streams.State{"joining", "restoring", "running", "stopped"}) {
		t.Errorf("got the states %v", states)
	}
}

func TestLatestSkipsNothingInTheNewTopicsOfAPattern(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	build := func(b *streams.Builder) {
		streams.StreamFromPattern(b, regexp.MustCompile("^in"), topicOf("").WithOffsetReset(streams.Latest)).To(topicOf("out"))
	}
	c.sendKeys("x")
	r := c.run(fastMetadata(), build)
	r.waitUntilRunning()
	c.create("in2", 1)
	c.sendNow("in2", "a", "v")
	c.waitForTable("out", map[string]string{"a": "v"})
	r.close()
	c.recreate("in2")
	c.create("in3", 1)
	c.sendNow("in3", "b", "v")
	config := fastMetadata()
	config.Errors.OnGap = skipGap
	r = c.run(config, build)
	c.waitForTable("out", map[string]string{"a": "v", "b": "v"})
	if gaps := r.app.Metrics().Gaps; gaps != 1 {
		t.Errorf("got %d gaps", gaps)
	}
}
