package streams_test

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

func wordCountOnDisk(b *streams.Builder) {
	counted := streams.GroupBy(stream(b, "lines"), value).Count(counts("words").WithBackend(diskstore.Pebble).WithCaching())
	streams.MapValues(counted.ToStream(), func(n int64) string { return fmt.Sprint(n) }).To(topicOf("counts"))
}

// An instance that restarts with its state directory restores only the part of the changelogs that it has missed.
// Without the directory it restores everything.
func TestRestoreContinuesFromStateDir(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 1, "counts": 1})
	stateDir, want := t.TempDir(), 0
	runOnce := func(stateDir string, wantRestored int) {
		t.Helper()
		var restored atomic.Int64
		started := make(chan struct{}, 8)
		r := c.run(streams.Config{AtLeastOnce: true, StateDir: stateDir, OnRestoreEnd: func(id streams.TaskID, n int, _ time.Duration) {
			restored.Add(int64(n))
			started <- struct{}{}
		}}, wordCountOnDisk)
		<-started
		<-started // one for each subtopology
		if n := int(restored.Load()); n != wantRestored {
			t.Errorf("%d records were restored, want %d", n, wantRestored)
		}
		for i := range 100 {
			c.send("lines", fmt.Sprint(i), "a", int64(i))
		}
		c.flush()
		want += 100
		c.waitForTable("counts", map[string]string{"a": fmt.Sprint(want)})
		r.close()
	}
	logged := func() int {
		t.Helper()
		ends, err := c.admin.ListEndOffsets(t.Context(), "app-words-changelog")
		end, _ := ends.Lookup("app-words-changelog", 0)
		if err != nil || end.Err != nil {
			t.Fatal(err, end.Err)
		}
		return int(end.Offset)
	}
	runOnce(stateDir, 0)
	runOnce(stateDir, 0)
	runOnce(t.TempDir(), logged())                       // nothing on disk
	runOnce(stateDir, logged()-offsetAfterTwoRuns(t, c)) // the directory is one run behind
}

// offsetAfterTwoRuns returns the end offset of the changelog after the first two runs. The state directory reflects the
// changelog up to this offset. The last record of the second run contains the count 200.
func offsetAfterTwoRuns(t *testing.T, c *cluster) int {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.ConsumeTopics("app-words-changelog"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for t.Context().Err() == nil {
		found := -1
		client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
			if n, err := serde.Int64.Decode(r.Value); err == nil && n == 200 {
				found = int(r.Offset) + 1
			}
		})
		if found >= 0 {
			return found
		}
	}
	return -1
}

// If the changelog topic was deleted and recreated, the state directory does not match it. The task then discards the
// directory, and restores its rows from the new topic.
func TestStateDirOfDeletedChangelogIsDiscarded(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 1, "counts": 1})
	stateDir := t.TempDir()
	first := c.run(streams.Config{StateDir: stateDir}, wordCountOnDisk)
	for i := range 100 {
		c.send("lines", fmt.Sprint(i), "a", int64(i))
	}
	c.flush()
	c.waitForTable("counts", map[string]string{"a": "100"})
	first.close()
	if r, err := c.admin.DeleteTopic(t.Context(), "app-words-changelog"); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	c.run(streams.Config{StateDir: stateDir, AllowStateChanges: []string{"words"}}, wordCountOnDisk)
	c.send("lines", "k", "b", 101)
	c.send("lines", "k", "a", 102)
	c.flush()
	c.waitForTable("counts", map[string]string{"a": "1", "b": "1"})
}

// Compaction removes tombstones from a changelog after a day. If the state directory was last saved more than a day
// ago, the changelog may no longer show that some of the saved rows were deleted, so all rows have to be restored.
func TestOldStateDirIsDiscarded(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 1, "counts": 1})
	stateDir := t.TempDir()
	first := c.run(streams.Config{StateDir: stateDir}, wordCountOnDisk)
	c.send("lines", "k", "a", 1)
	c.flush()
	c.waitForTable("counts", map[string]string{"a": "1"})
	first.close()
	db, err := diskstore.Pebble.OpenDatabase(filepath.Join(stateDir, "app", "1_0"))
	if err != nil {
		t.Fatal(err)
	}
	*db.Number("", "savedAt", 0) = time.Now().Add(-25 * time.Hour).UnixMilli()
	if err := errors.Join(db.Commit(nil), db.Close()); err != nil {
		t.Fatal(err)
	}
	c.send("app-words-changelog", "b", "null", 2)
	c.flush()
	restored := make(chan int, 8)
	c.run(streams.Config{StateDir: stateDir, OnRestoreEnd: func(id streams.TaskID, n int, _ time.Duration) {
		if id.Subtopology == 1 {
			restored <- n
		}
	}}, wordCountOnDisk)
	if n := <-restored; n != 2 {
		t.Errorf("%d records were restored, want 2", n)
	}
}

func TestDiskStoresNeedStateDir(t *testing.T) {
	b := streams.NewBuilder()
	wordCountOnDisk(b)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := streams.NewApp(topology, streams.Config{ApplicationID: "a", Brokers: []string{"nowhere:1"}}); err == nil {
		t.Error("NewApp accepted a config without StateDir")
	}
}

// outputLog records the messages that a task sends.
type outputLog struct{ out, log []string }

func (s *outputLog) Send(m engine.Message) { s.out = append(s.out, shown(m)) }
func (s *outputLog) Log(m engine.Message)  { s.log = append(s.log, shown(m)) }

func shown(m engine.Message) string {
	return fmt.Sprintf("%s=%s@%d", m.Key, m.Value, m.Timestamp)
}

func (s *outputLog) want(t *testing.T, out, log string) {
	t.Helper()
	if got := fmt.Sprint(s.out); got != out {
		t.Errorf("sent %s, want %s", got, out)
	}
	if got := fmt.Sprint(s.log); got != log {
		t.Errorf("logged %s, want %s", got, log)
	}
	s.out, s.log = nil, nil
}

// A cached store forwards only the last of several changes to a row, on commit or when the cache is full.
func TestCachedStoreForwardsOnlyLastChange(t *testing.T) {
	b := streams.NewBuilder()
	joined := stream(b, "in").GroupByKey().Reduce(func(a, v string) string { return a + v }, kv("st").WithCaching())
	joined.ToStream().To(topicOf("out"))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	var out outputLog
	task, err := engine.NewTask(topology, streams.Config{ApplicationID: "g", CacheMaxBytes: 1000}, engine.Options{}, &out)
	if err != nil {
		t.Fatal(err)
	}
	feed := func(key, value string, at int64) {
		t.Helper()
		if err := task.Process(engine.Message{Topic: "in", Key: []byte(key), Value: []byte(value), Timestamp: at}); err != nil {
			t.Fatal(err)
		}
	}
	feed("a", "1", 1)
	feed("b", "2", 2)
	feed("a", "3", 3)
	out.want(t, "[]", "[]")
	if v, ok := kv("st").Open(task.(streams.StoreContext)).Get("a"); !ok || v != "13" {
		t.Errorf("the value of a is %q", v)
	}
	if err := task.Flush(); err != nil {
		t.Fatal(err)
	}
	out.want(t, "[a=13@3 b=2@2]", "[a=13@3 b=2@2]")
	if err := task.Flush(); err != nil {
		t.Fatal(err)
	}
	out.want(t, "[]", "[]")
	for i := range 6 { // the cache has space for only six rows
		feed(fmt.Sprint(i), "x", 10)
	}
	out.want(t, "[]", "[]")
	feed("6", "x", 10)
	if len(out.out) != 7 || len(out.log) != 7 {
		t.Errorf("the full cache forwarded %d changes and logged %d, want 7", len(out.out), len(out.log))
	}
}

// finalValues contains the latest value of each key that a task has sent to output topics and written to changelogs.
type finalValues struct{ sent, logged map[string]string }

func (l finalValues) Send(m engine.Message) { l.sent[string(m.Key)] = string(m.Value) }
func (l finalValues) Log(m engine.Message)  { l.logged[m.Topic+string(m.Key)] = string(m.Value) }

// The final rows in changelogs and output topics are the same with and without caches.
func TestCachingKeepsFinalRows(t *testing.T) {
	run := func(cached bool) finalValues {
		b := streams.NewBuilder()
		sums, kept, gaps := streams.NewWindowStore("w", plain, plain), kv("t"), streams.NewSessionStore("s", plain, plain)
		if cached {
			sums, kept, gaps = sums.WithCaching(), kept.WithCaching().WithBackend(diskstore.Pebble), gaps.WithCaching()
		}
		byKey := stream(b, "in").GroupByKey()
		add := func(a, v string) string { return a + v }
		w := streams.ReduceByWindow(byKey.WindowedBy(streams.Tumbling(ms(20)).WithGrace(ms(10))), add, sums)
		s := streams.ReduceBySession(byKey.WindowedBySession(streams.Sessions(ms(3)).WithGrace(ms(10))), add, gaps)
		name := func(w streams.Windowed[string]) string {
			return fmt.Sprint(w.Key, w.Start.UnixMilli(), w.End.UnixMilli())
		}
		streams.ToStreamWithKey(w, name).To(topicOf("out"))
		streams.ToStreamWithKey(s, name).To(topicOf("out"))
		even := byKey.Reduce(add, kept).Filter(func(_, v string) bool { return len(v)%2 == 0 }, kv("f"))
		even.ToStream().To(topicOf("out"))
		topology, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		out := finalValues{map[string]string{}, map[string]string{}}
		task, err := engine.NewTask(topology, streams.Config{ApplicationID: "g", CacheMaxBytes: 2000}, engine.Options{}, out)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 400 {
			if err := task.Process(engine.Message{Topic: "in", Key: fmt.Append(nil, i%3), Value: fmt.Append(nil, i), Timestamp: int64(2*i + i%7)}); err != nil {
				t.Fatal(err)
			}
			if i%50 == 49 {
				if err := errors.Join(task.Flush(), task.Save(nil)); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := task.Close(); err != nil {
			t.Fatal(err)
		}
		return out
	}
	uncached, cached := run(false), run(true)
	// present filters out deleted rows: a cache never sends a row that is created and deleted between two flushes.
	present := func(all map[string]string) map[string]string {
		rows := maps.Clone(all)
		maps.DeleteFunc(rows, func(_, v string) bool { return v == "" })
		return rows
	}
	if !maps.Equal(present(uncached.logged), present(cached.logged)) || !maps.Equal(present(uncached.sent), present(cached.sent)) {
		t.Errorf("with caches\n got %v\nwant %v", present(cached.sent), present(uncached.sent))
	}
	if len(present(cached.sent)) < 20 {
		t.Errorf("got %d rows, want at least 20", len(present(cached.sent)))
	}
}

// The changelog of a cached LRU store contains the same rows as the store.
func TestChangelogOfCachedLRUStoreHasNoEvictedRows(t *testing.T) {
	b := streams.NewBuilder()
	few := kv("few").WithLRU(2).WithCaching()
	stream(b, "in").GroupByKey().Reduce(func(_, v string) string { return v }, few).ToStream().To(topicOf("out"))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	out := finalValues{map[string]string{}, map[string]string{}}
	task, err := engine.NewTask(topology, streams.Config{ApplicationID: "g", CacheMaxBytes: 1 << 20}, engine.Options{}, out)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"a", "b", "c", "d", "b"} {
		if err := task.Process(engine.Message{Topic: "in", Key: []byte(key), Value: []byte("v"), Timestamp: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := task.Flush(); err != nil {
		t.Fatal(err)
	}
	prefix := "g-few-changelog"
	if want := map[string]string{prefix + "a": "", prefix + "b": "v", prefix + "c": "", prefix + "d": "v"}; !maps.Equal(out.logged, want) {
		t.Errorf("the changelog has %v, want %v", out.logged, want)
	}
	if want := map[string]string{"a": "v", "b": "v", "c": "v", "d": "v"}; !maps.Equal(out.sent, want) {
		t.Errorf("sent %v, want %v", out.sent, want)
	}
}

// Flush forwards the changes in cached stores. A processor that receives them may change another cached store. Flush
// must write that store's changes to its changelog as well.
func TestFlushWritesChangesThatItCauses(t *testing.T) {
	b := streams.NewBuilder()
	latest := kv("latest").WithCaching()
	in := stream(b, "in")
	streams.Process(in, func() streams.Processor[string, string, string, string] { return &lookupProcessor{store: latest} }, streams.WithStores(latest))
	reduced := in.GroupByKey().Reduce(func(_, v string) string { return v }, kv("reduced").WithCaching())
	streams.Process(reduced.ToStream(), func() streams.Processor[string, string, struct{}, struct{}] {
		return &upperCaseProcessor{store: latest}
	}, streams.WithStores(latest))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	out := finalValues{map[string]string{}, map[string]string{}}
	task, err := engine.NewTask(topology, streams.Config{ApplicationID: "g", CacheMaxBytes: 1 << 20}, engine.Options{}, out)
	if err != nil {
		t.Fatal(err)
	}
	if err := task.Process(engine.Message{Topic: "in", Key: []byte("k"), Value: []byte("v"), Timestamp: 1}); err != nil {
		t.Fatal(err)
	}
	if err := task.Flush(); err != nil {
		t.Fatal(err)
	}
	if want := map[string]string{"g-reduced-changelogk": "v", "g-latest-changelogk": "V"}; !maps.Equal(out.logged, want) {
		t.Errorf("the changelogs have %v, want %v", out.logged, want)
	}
}
