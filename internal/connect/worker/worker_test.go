package worker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/file"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// testWorker is a worker with its REST API.
type testWorker struct {
	t    *testing.T
	url  string
	stop func()
}

// startWorker starts a worker in the "workers" group.
func startWorker(t *testing.T, broker string) *testWorker {
	t.Helper()
	return startWorkerWith(t, func(*worker.Options) {}, broker)
}

// startWorkerWith starts a worker after passing its options to the edit callback.
func startWorkerWith(t *testing.T, edit func(*worker.Options), broker string) *testWorker {
	t.Helper()
	url, stop := workertest.StartWith(t, broker, func(o *worker.Options) {
		o.Plugins, o.Version, o.Files, o.Group = file.Plugins("4.4.0"), "4.4.0", "/", "workers"
		o.OffsetPartitions, o.StatusPartitions = 5, 2
		o.CommitInterval, o.RebalanceDelay = 100*time.Millisecond, time.Second
		o.Providers["vault"] = func(_, key string) (string, error) { return "hidden-" + key, nil }
		o.Defaults["key.converter"], o.Defaults["value.converter"] = "StringConverter", "StringConverter"
		edit(o)
	})
	return &testWorker{t, url, stop}
}

// call sends a request, and returns the response's status and body.
func (w *testWorker) call(method, path, body string) (int, string) {
	w.t.Helper()
	request, err := http.NewRequestWithContext(w.t.Context(), method, w.url+path, strings.NewReader(body))
	if err != nil {
		w.t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		w.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		w.t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

// until repeats a request until its response contains want.
func (w *testWorker) until(method, path, body, want string) {
	w.t.Helper()
	var last string
	eventually(w.t, func() bool {
		status, text := w.call(method, path, body)
		last = fmt.Sprint(status, " ", text)
		return strings.Contains(last, want)
	}, func() string { return fmt.Sprintf("%s %s: got %s, want %s", method, path, last, want) })
}

func eventually(t *testing.T, done func() bool, describe func() string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal(describe())
		}
	}
}

// connector returns the body that creates a connector.
func connector(name, class string, options ...string) string {
	config := map[string]string{"connector.class": class}
	for i := 0; i < len(options); i += 2 {
		config[options[i]] = options[i+1]
	}
	body, _ := json.Marshal(map[string]any{"name": name, "config": config})
	return string(body)
}

func lines(from, to int) []byte {
	var b bytes.Buffer
	for i := from; i < to; i++ {
		fmt.Fprintf(&b, "line %d\n", i)
	}
	return b.Bytes()
}

func appendTo(t *testing.T, name string, text []byte) {
	t.Helper()
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err == nil {
		_, err = f.Write(text)
	}
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}

func waitForFile(t *testing.T, name string, want []byte) {
	t.Helper()
	var got []byte
	eventually(t, func() bool {
		got, _ = os.ReadFile(name)
		return bytes.Equal(got, want)
	}, func() string { return fmt.Sprintf("%s has %d bytes, want %d", name, len(got), len(want)) })
}

// TestFileToFile copies a file through a topic, with restarts of the connector and of the worker.
func TestFileToFile(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	dir := t.TempDir()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	appendTo(t, in, lines(0, 5000))
	w := startWorker(t, broker.Addr())
	w.until("GET", "/health", "", "healthy")
	w.until("POST", "/connectors", connector("source", "FileStreamSource", "file", in, "topic", "lines"), "201")
	w.until("POST", "/connectors", connector("sink", "FileStreamSink", "file", out, "topics", "lines"), "201")
	waitForFile(t, out, lines(0, 5000))
	w.until("GET", "/connectors/source/status", "", `"tasks":[{"id":0,"state":"RUNNING"`)

	w.until("PUT", "/connectors/source/stop", "", "204")
	w.until("GET", "/connectors/source/status", "", `"tasks":[]`)
	appendTo(t, in, lines(5000, 6000))
	w.until("PUT", "/connectors/source/resume", "", "202")
	waitForFile(t, out, lines(0, 6000))

	w.stop()
	appendTo(t, in, lines(6000, 7000))
	w = startWorker(t, broker.Addr())
	waitForFile(t, out, lines(0, 7000))
	w.until("GET", "/connectors/source/offsets", "", fmt.Sprintf(`{"offsets":[{"partition":{"filename":%q},"offset":{"position":%d}}]}`, in, len(lines(0, 7000))))
	w.until("GET", "/connectors/sink/offsets", "", `"offset":{"kafka_offset":`)
	w.until("DELETE", "/connectors/source", "", "204")
	w.until("GET", "/connectors", "", `["sink"]`)
}

// TestResumeWhileTaskStops pauses connectors, and resumes them before their tasks have stopped.
func TestResumeWhileTaskStops(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	dir := t.TempDir()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	w := startWorker(t, broker.Addr())
	w.until("GET", "/health", "", "healthy")
	w.until("POST", "/connectors", connector("source", "FileStreamSource", "file", in, "topic", "lines"), "201")
	w.until("POST", "/connectors", connector("sink", "FileStreamSink", "file", out, "topics", "lines"), "201")
	for i := range 5 {
		appendTo(t, in, lines(i, i+1))
		waitForFile(t, out, lines(0, i+1))
		for _, name := range []string{"source", "sink"} {
			w.until("PUT", "/connectors/"+name+"/pause", "", "202")
			w.until("PUT", "/connectors/"+name+"/resume", "", "202")
		}
	}
}

// TestWorkersShareTasks starts a second worker, and stops the first one.
func TestWorkersShareTasks(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	dir := t.TempDir()
	first := startWorker(t, broker.Addr())
	first.until("GET", "/health", "", "healthy")
	var want []byte
	for i := range 4 {
		name := fmt.Sprint("source-", i)
		appendTo(t, filepath.Join(dir, name), lines(0, 100))
		first.until("POST", "/connectors", connector(name, "FileStreamSource", "file", filepath.Join(dir, name), "topic", name), "201")
		want = append(want, lines(0, 100)...)
	}
	second := startWorker(t, broker.Addr())
	workers := func() map[string]int {
		_, text := second.call("GET", "/connectors?expand=status", "")
		var all map[string]struct {
			Status struct {
				Tasks []struct {
					State    string
					WorkerID string `json:"worker_id"`
				}
			}
		}
		_ = json.Unmarshal([]byte(text), &all)
		count := map[string]int{}
		for _, c := range all {
			for _, task := range c.Status.Tasks {
				if task.State == "RUNNING" {
					count[task.WorkerID]++
				}
			}
		}
		return count
	}
	own, other := strings.TrimPrefix(second.url, "http://"), strings.TrimPrefix(first.url, "http://")
	eventually(t, func() bool { w := workers(); return w[own] == 2 && w[other] == 2 }, func() string { return fmt.Sprintf("not shared: %v", workers()) })
	// The second worker forwards this request to the first one, which leads the group.
	second.until("POST", "/connectors", connector("sink", "FileStreamSink", "file", filepath.Join(dir, "out"), "topics.regex", "source-.*", "tasks.max", "1"), "201")
	first.stop()
	eventually(t, func() bool { return workers()[own] == 5 }, func() string { return fmt.Sprintf("not taken over: %v", workers()) })
	eventually(t, func() bool {
		got, _ := os.ReadFile(filepath.Join(dir, "out"))
		return len(got) == len(want)
	}, func() string { return "the sink has not written all lines" })
}

// TestBadRecords writes records that the sink cannot convert.
func TestBadRecords(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	w := startWorker(t, broker.Addr())
	w.until("GET", "/health", "", "healthy")
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.AllowAutoTopicCreation(), kgo.ConsumeTopics("dead"), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, value := range []string{`"good"`, `{bad`, `"better"`} {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("1")}}}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	out := filepath.Join(t.TempDir(), "out")
	options := []string{"file", out, "topics", "t", "value.converter", "JsonConverter", "value.converter.schemas.enable", "false"}
	w.until("POST", "/connectors", connector("strict", "FileStreamSink", options...), "201")
	w.until("GET", "/connectors/strict/status", "", `"state":"FAILED"`)
	w.until("GET", "/connectors/strict/status", "", "record at offset 1 of t, partition 0: invalid JSON")
	w.until("DELETE", "/connectors/strict", "", "204")
	if err := os.Remove(out); err != nil {
		t.Fatal(err)
	}
	w.until("POST", "/connectors", connector("tolerant", "FileStreamSink", append(options, "errors.tolerance", "all",
		"errors.deadletterqueue.topic.name", "dead", "errors.deadletterqueue.context.headers.enable", "true")...), "201")
	waitForFile(t, out, []byte("good\nbetter\n"))
	fetches := client.PollFetches(t.Context())
	letter := fetches.Records()[0]
	headers := map[string]string{}
	for _, h := range letter.Headers {
		headers[h.Key] = string(h.Value)
	}
	if string(letter.Value) != "{bad" || headers["h"] != "1" || headers["__connect.errors.offset"] != "1" || headers["__connect.errors.stage"] != "VALUE_CONVERTER" ||
		headers["__connect.errors.class.name"] != "org.apache.kafka.connect.json.JsonConverter" {
		t.Errorf("dead letter %s with headers %v", letter.Value, headers)
	}
}

// TestRecordsWaitForSchemaRegistry copies a file through a topic with Avro-encoded records. A sink that skips bad
// records must not skip those that it cannot read because the registry is unavailable.
func TestRecordsWaitForSchemaRegistry(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	schemas := registry.New(registry.Options{Client: kit.Clients(broker.Addr(), nil), Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	t.Cleanup(schemas.Close)
	var down atomic.Bool
	var refused atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if down.Load() {
			refused.Add(1)
			http.Error(rw, "starting", http.StatusServiceUnavailable)
			return
		}
		schemas.Serve(rw, r, r.URL.EscapedPath(), nil)
	}))
	t.Cleanup(server.Close)
	w := startWorkerWith(t, func(o *worker.Options) { o.Registry = convert.Registry{URL: server.URL} }, broker.Addr())
	w.until("GET", "/health", "", "healthy")
	dir := t.TempDir()
	in, out, late := filepath.Join(dir, "in"), filepath.Join(dir, "out"), filepath.Join(dir, "late")
	appendTo(t, in, lines(0, 10))
	const avro = "io.confluent.connect.avro.AvroConverter"
	w.until("POST", "/connectors", connector("source", "FileStreamSource", "file", in, "topic", "t", "value.converter", avro), "201")
	w.until("POST", "/connectors", connector("sink", "FileStreamSink", "file", out, "topics", "t", "value.converter", avro, "errors.tolerance", "all"), "201")
	waitForFile(t, out, lines(0, 10))
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, bad := range []string{"", "x", "\x00\x00\x00\x00\x63\x00", "\x00\x00\x00\x00\x01\xff"} {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(bad)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	down.Store(true)
	w.until("POST", "/connectors", connector("late", "FileStreamSink", "file", late, "topics", "t", "value.converter", avro, "errors.tolerance", "all"), "201")
	eventually(t, func() bool { return refused.Load() > 0 }, func() string { return "the sink has not asked for the schema" })
	down.Store(false)
	appendTo(t, in, lines(10, 20))
	waitForFile(t, out, lines(0, 20))
	waitForFile(t, late, lines(0, 20))
}

// bufferedSink keeps records until Flush writes them to a file. The first Flush fails, and loses the buffered records.
type bufferedSink struct {
	name   string
	failed *atomic.Bool
	buffer bytes.Buffer
}

func bufferedPlugin() *connect.Plugin {
	var failed atomic.Bool
	return &connect.Plugin{Class: "BufferedSink", Sink: func(_ context.Context, config connect.Config) (connect.Sink, error) {
		return &bufferedSink{name: config["file"], failed: &failed}, nil
	}}
}

func (s *bufferedSink) Put(_ context.Context, records []*connect.Record) error {
	for _, r := range records {
		fmt.Fprintln(&s.buffer, r.Value)
	}
	return nil
}

func (s *bufferedSink) Flush(context.Context) error {
	defer s.buffer.Reset()
	if s.failed.CompareAndSwap(false, true) {
		return &connect.RetryError{Err: errors.New("the disk is full")}
	}
	f, err := os.OpenFile(s.name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(s.buffer.Bytes())
	return errors.Join(err, f.Close())
}

func (s *bufferedSink) Close() error { return nil }

// TestFailedFlush checks that a sink receives the records again if it loses them in Flush.
func TestFailedFlush(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	w := startWorkerWith(t, func(o *worker.Options) { o.Plugins = append(o.Plugins, bufferedPlugin()) }, broker.Addr())
	w.until("GET", "/health", "", "healthy")
	dir := t.TempDir()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	appendTo(t, in, lines(0, 10))
	w.until("POST", "/connectors", connector("source", "FileStreamSource", "file", in, "topic", "lines"), "201")
	w.until("POST", "/connectors", connector("sink", "BufferedSink", "file", out, "topics", "lines"), "201")
	waitForFile(t, out, lines(0, 10))
}

// keepingSink writes a file for every 7 records of a partition. The file name contains the partition and the offset of
// the first record.
type keepingSink struct {
	dir   string
	store *keepingStore
	kept  map[connect.Partition][]*connect.Record
	stuck bool // every call to Put fails
}

// keepingStore contains what all tasks of a keepingSink share.
type keepingStore struct {
	away    atomic.Bool  // Put gets stuck after the next file
	refused atomic.Int32 // how many times Put has failed
	crash   atomic.Bool  // the next task that has buffered records fails, and loses them
}

func keepingPlugin(store *keepingStore) *connect.Plugin {
	return &connect.Plugin{Class: "KeepingSink", Sink: func(_ context.Context, config connect.Config) (connect.Sink, error) {
		return &keepingSink{dir: config["dir"], store: store, kept: map[connect.Partition][]*connect.Record{}}, nil
	}}
}

func (s *keepingSink) Put(_ context.Context, records []*connect.Record) error {
	for _, r := range records {
		if s.stuck {
			s.store.refused.Add(1)
			return &connect.RetryError{Err: errors.New("the store is not available")}
		}
		id := connect.Partition{Topic: r.Origin, Number: *r.Partition}
		kept := append(s.kept[id], r)
		if len(kept) < 7 {
			s.kept[id] = kept
			continue
		}
		var text strings.Builder
		for _, r := range kept {
			fmt.Fprintln(&text, r.Value)
		}
		if err := os.WriteFile(filepath.Join(s.dir, fmt.Sprintf("%d-%d", id.Number, *kept[0].Offset)), []byte(text.String()), 0o644); err != nil {
			return err
		}
		delete(s.kept, id)
		s.stuck = s.store.away.Load()
	}
	return nil
}

func (s *keepingSink) Kept(context.Context) (map[connect.Partition]int64, error) {
	if len(s.kept) > 0 && s.store.crash.CompareAndSwap(true, false) {
		return nil, &connect.RetryError{Err: errors.New("the store has failed")}
	}
	kept := map[connect.Partition]int64{}
	for id, records := range s.kept {
		kept[id] = *records[0].Offset
	}
	return kept, nil
}

func (s *keepingSink) Full() bool { return false }

func (s *keepingSink) Forget(partitions []connect.Partition) {
	for _, id := range partitions {
		delete(s.kept, id)
	}
}

func (s *keepingSink) Close() error { return nil }

// TestKeptRecords checks that records that a sink has buffered but not written are redelivered to the next task. Tasks
// fail, partitions move to other tasks, and workers stop, sometimes while the sink is in the middle of a batch. If the
// worker lost or duplicated even one record, later files would begin with different records.
func TestKeptRecords(t *testing.T) {
	t.Parallel()
	const partitions, rounds, perRound = 3, 12, 10
	broker, dir, store := gregortest.Start(t), t.TempDir(), &keepingStore{}
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, nil, "lines"); err != nil {
		t.Fatal(err)
	}
	start := func() *testWorker {
		return startWorkerWith(t, func(o *worker.Options) { o.Plugins = append(o.Plugins, keepingPlugin(store)) }, broker.Addr())
	}
	// complete waits until each full group of 7 among the first n records of each partition has been written to a file.
	complete := func(n int) {
		t.Helper()
		for partition := range partitions {
			for first := 0; first+7 <= n; first += 7 {
				waitForFile(t, filepath.Join(dir, fmt.Sprintf("%d-%d", partition, first)), lines(first, first+7))
			}
		}
	}
	w := start()
	w.until("GET", "/health", "", "healthy")
	w.until("POST", "/connectors", connector("sink", "KeepingSink", "dir", dir, "topics", "lines", "tasks.max", "2"), "201")
	for round := range rounds {
		store.away.Store(round%4 == 3)
		store.crash.Store(round%4 == 1)
		var records []*kgo.Record
		for i := round * perRound; i < (round+1)*perRound; i++ {
			for partition := range partitions {
				records = append(records, &kgo.Record{Topic: "lines", Partition: int32(partition), Value: fmt.Appendf(nil, "line %d", i)})
			}
		}
		refused := store.refused.Load()
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		switch round % 4 {
		case 1:
			eventually(t, func() bool { return !store.crash.Load() }, func() string { return "no task has failed" })
		case 3:
			eventually(t, func() bool { return store.refused.Load() > refused }, func() string { return "the sink did not get stuck" })
			w.stop()
			store.away.Store(false)
			w = start()
		}
		complete((round + 1) * perRound)
	}
	files, err := os.ReadDir(dir)
	if want := partitions * (rounds * perRound / 7); err != nil || len(files) != want {
		t.Errorf("got %d files, want %d: %v, %v", len(files), want, files, err)
	}
}

// TestStoppedTaskDoesNotRemoveItsSuccessor stops a sink task that has not managed to join its consumer group. The same
// task has already joined the group from another worker, and must remain a member.
func TestStoppedTaskDoesNotRemoveItsSuccessor(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	successor, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.ConsumerGroup("connect-sink"), kgo.InstanceID("0"), kgo.ConsumeTopics("lines"),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))
	if err != nil {
		t.Fatal(err)
	}
	defer successor.Close()
	cluster := kadm.NewClient(successor)
	if _, err := cluster.CreateTopic(t.Context(), 1, 1, nil, "lines"); err != nil {
		t.Fatal(err)
	}
	members := func() (ids []string) {
		groups, err := cluster.DescribeGroups(t.Context(), "connect-sink")
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range groups["connect-sink"].Members {
			ids = append(ids, m.MemberID)
		}
		return ids
	}
	eventually(t, func() bool { return len(members()) == 1 }, func() string { return "the group has no member" })
	before := members()
	w := startWorkerWith(t, func(o *worker.Options) {
		dial := o.Client
		o.Client = func(options ...kgo.Opt) (*kgo.Client, error) {
			unreachable, err := kgo.NewClient(append(options[:len(options):len(options)], kgo.SeedBrokers("127.0.0.1:1"))...)
			if err != nil || unreachable.OptValue(kgo.InstanceID) != "" {
				return unreachable, err
			}
			unreachable.Close()
			return dial(options...)
		}
	}, broker.Addr())
	w.until("GET", "/health", "", "healthy")
	w.until("POST", "/connectors", connector("sink", "FileStreamSink", "file", filepath.Join(t.TempDir(), "out"), "topics", "lines"), "201")
	w.until("GET", "/connectors/sink/tasks/0/status", "", "RUNNING")
	w.until("PUT", "/connectors/sink/pause", "", "202")
	w.until("GET", "/connectors/sink/tasks/0/status", "", "PAUSED")
	if after := members(); !slices.Equal(after, before) {
		t.Errorf("the group has members %v, want %v", after, before)
	}
}

func TestTooManyTasks(t *testing.T) {
	t.Parallel()
	w := startWorker(t, gregortest.Start(t).Addr())
	w.until("GET", "/health", "", "healthy")
	w.until("POST", "/connectors", connector("source", "FileStreamSource", "file", "in", "topic", "lines", "tasks.max", "2000000000"), "it must be from 1 to 1000")
}

// TestLargeRecords copies a file with a line that is too large for the topic.
func TestLargeRecords(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	for _, exactlyOnce := range []bool{true, false} {
		w := startWorkerWith(t, func(o *worker.Options) { o.ExactlyOnce = exactlyOnce }, broker.Addr())
		dir, topic := t.TempDir(), fmt.Sprint("exactly-once-", exactlyOnce)
		in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
		appendTo(t, in, []byte("first\n"+strings.Repeat("x", 5000)+"\nlast\n"))
		w.until("POST", "/connectors", connector("in-"+topic, "FileStreamSource", "file", in, "topic", topic, "errors.tolerance", "all", "topic.creation.default.max.message.bytes", "2000"), "201")
		w.until("POST", "/connectors", connector("out-"+topic, "FileStreamSink", "file", out, "topics", topic), "201")
		waitForFile(t, out, []byte("first\nlast\n"))
		appendTo(t, in, []byte("more\n"))
		waitForFile(t, out, []byte("first\nlast\nmore\n"))
		w.stop()
	}
}

func TestRecordLargerThanASegmentFailsTheTask(t *testing.T) {
	t.Parallel()
	w := startWorkerWith(t, func(*worker.Options) {}, gregortest.Start(t).Addr())
	in := filepath.Join(t.TempDir(), "in")
	appendTo(t, in, []byte(strings.Repeat("x", 1_200_000)+"\n"))
	w.until("POST", "/connectors", connector("in", "FileStreamSource", "file", in, "topic", "t",
		"topic.creation.default.max.message.bytes", "2000000", "topic.creation.default.segment.bytes", "1048576"), "201")
	w.until("GET", "/connectors/in/status", "", "FAILED")
}

// aimlessSource returns a record without a topic.
type aimlessSource struct{}

func (aimlessSource) Poll(context.Context) ([]connect.SourceRecord, error) {
	return []connect.SourceRecord{{Record: connect.Record{Value: "lost"}}}, nil
}

func (aimlessSource) Close() error { return nil }

func TestRecordWithoutTopic(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	w := startWorkerWith(t, func(o *worker.Options) {
		o.Plugins = append(o.Plugins, &connect.Plugin{Class: "AimlessSource",
			Source: func(context.Context, connect.Config, func(map[string]any) map[string]any) (connect.Source, error) {
				return aimlessSource{}, nil
			}})
	}, broker.Addr())
	w.until("GET", "/health", "", "healthy")
	w.until("POST", "/connectors", connector("aimless", "AimlessSource"), "201")
	w.until("GET", "/connectors/aimless/status", "", "a record without a topic")
}
