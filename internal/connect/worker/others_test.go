package worker_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// sharedLog is a log that a test can read while a worker writes it.
type sharedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *sharedLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *sharedLog) await(t *testing.T, want string) {
	t.Helper()
	read := func() string {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.text.String()
	}
	eventually(t, func() bool { return strings.Contains(read(), want) }, func() string { return "the log lacks " + want + ":\n" + read() })
}

func TestNoOptionIsIgnoredInSilence(t *testing.T) {
	t.Parallel()
	broker, in, log := gregortest.Start(t).Addr(), filepath.Join(t.TempDir(), "in"), &sharedLog{}
	config := func(name string, more ...string) string {
		return connector(name, "FileStreamSource", append([]string{"file", in, "topic", "lines"}, more...)...)
	}
	// An earlier release has accepted any option.
	old := startWorker(t, broker)
	old.until("POST", "/connectors", config("changing", "mode", "fast"), "201")
	old.until("POST", "/connectors", config("exposing", "mask.with.3.chars", "ssn"), "201")
	old.until("GET", "/connectors/exposing/tasks/0/status", "", "RUNNING")
	old.stop()

	w := startWorkerWith(t, func(o *worker.Options) {
		o.Logger = slog.New(slog.NewTextHandler(log, nil))
		o.Plugins[0].Others = []connect.OtherOptions{
			{Treatment: connect.Refused, Reason: "it is always exact", Names: []string{"mode=exact|precise"}},
			{Treatment: connect.Protective, Reason: "it masks nothing", Names: []string{"mask.with.*.chars"}},
			{Treatment: connect.Harmless, Reason: "it has no queue", Names: []string{"queue.*"}},
		}
	}, broker)
	w.until("GET", "/connectors/changing/tasks/0/status", "", "RUNNING")
	w.until("GET", "/connectors/changing/status", "", `"warnings":[{"option":"mode","message":"mode has no effect: it is always exact","refused":true}]`)
	log.await(t, "mode has no effect")
	w.until("PATCH", "/connectors/changing/config", `{"batch.size":"5"}`, "200")
	w.until("PATCH", "/connectors/changing/config", `{"mode":"faster"}`, "400")
	w.until("GET", "/connectors/exposing/tasks/0/status", "", "it masks nothing")

	const validate = "/connector-plugins/FileStreamSource/config/validate"
	for _, c := range [][3]string{
		{"mode", "fast", "mode is not supported: it is always exact"},
		{"mask.with.12.chars", "ssn", "it masks nothing"},
		{"offsets.storage.topic", "own", "offsets.storage.topic is not supported"},
		{"consumer.override.group.id", "own", "connect-NAME"},
	} {
		w.until("POST", "/connectors", config("new", c[0], c[1]), c[2])
		w.until("PUT", validate, `{"name":"new","topic":"t","file":"in","`+c[0]+`":"`+c[1]+`"}`, `"error_count":1`)
	}
	w.until("PUT", validate, `{"name":"new","topic":"t","file":"in","batch.sise":"1"}`, "batch.sise has no effect, because the connector has no such option; did you mean batch.size?")
	w.until("POST", "/connectors", config("typos", "value.converter.schema.enable", "true", "transforms.unlisted.type", "Filter"), "201")
	w.until("GET", "/connectors/typos/status", "", "value.converter.schema.enable has no effect")
	w.until("GET", "/connectors/typos/status", "", "transforms.unlisted.type has no effect")

	w.until("POST", "/connectors", config("quiet", "mode", "EXACT", "queue.size", "1", "errors.retry.timeout", "1", "producer.override.linger.ms", "1",
		"value.converter.schemas.enable", "true", "topic.creation.default.partitions", "1", "transforms", "a", "transforms.a.type", "HoistField$Value", "transforms.a.field", "f"), "201")
	w.until("GET", "/connectors/quiet/status", "", "RUNNING")
	if _, status := w.call("GET", "/connectors/quiet/status", ""); strings.Contains(status, "warnings") {
		t.Errorf("a good configuration has warnings: %s", status)
	}
}

// flawedSource returns a record that it could not read, between two good ones.
type flawedSource struct{ done bool }

func (s *flawedSource) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if s.done {
		<-ctx.Done()
		return nil, nil
	}
	s.done = true
	host.Of(ctx).Skip("lines", errors.New("row 0 is not wanted"))
	return []connect.SourceRecord{{Record: connect.Record{Topic: "lines", Value: "one"}},
		{Record: connect.Record{Topic: "lines"}, Err: errors.New("row 2, column a: unreadable")},
		{Record: connect.Record{Topic: "lines", Value: "three"}, Source: map[string]any{}, Position: map[string]any{"row": 3}}}, nil
}

func (*flawedSource) Close() error { return nil }

func TestErrorsOfSourceRecordsAreToleratedAndLogged(t *testing.T) {
	t.Parallel()
	log := &sharedLog{}
	w := startWorkerWith(t, func(o *worker.Options) {
		o.Logger = slog.New(slog.NewTextHandler(log, nil))
		o.Plugins = append(o.Plugins, &connect.Plugin{Class: "Flawed", Source: func(context.Context, connect.Config, func(map[string]any) map[string]any) (connect.Source, error) {
			return &flawedSource{}, nil
		}})
	}, gregortest.Start(t).Addr())
	w.until("POST", "/connectors", connector("strict", "Flawed"), "201")
	w.until("GET", "/connectors/strict/status", "", `"trace":"row 2, column a: unreadable"`)
	w.until("POST", "/connectors", connector("tolerant", "Flawed", "errors.tolerance", "all"), "201")
	w.until("GET", "/connectors/tolerant/offsets", "", `"row":3`)
	log.await(t, `msg="skipped a record" connector=tolerant task=0 topic=lines reason="row 2, column a: unreadable"`)
	log.await(t, `connector=tolerant task=0 topic=lines reason="row 0 is not wanted"`)
	out := filepath.Join(t.TempDir(), "out")
	w.until("POST", "/connectors", connector("out", "FileStreamSink", "file", out, "topics", "lines"), "201")
	waitForFile(t, out, []byte("one\nthree\n"))
}

// TestOrphanedTransactionsAreAborted leaves transactions open as a task does whose worker crashes.
func TestOrphanedTransactionsAreAborted(t *testing.T) {
	t.Parallel()
	broker, in := gregortest.Start(t).Addr(), filepath.Join(t.TempDir(), "in")
	w := startWorker(t, broker)
	orphan := func(id string, r *kgo.Record) *kgo.Client {
		task := newClient(t, broker, kgo.TransactionalID(id), kgo.TransactionTimeout(600e9))
		if err := errors.Join(task.BeginTransaction(), task.ProduceSync(t.Context(), r).FirstErr()); err != nil {
			t.Fatal(err)
		}
		return task
	}
	w.until("GET", "/connectors", "", "[]")
	orphan("workers-gone-0", &kgo.Record{Topic: "connect-offsets", Key: []byte(`["gone",{}]`), Value: []byte(`{"position":9}`)})
	appendTo(t, in, lines(0, 1))
	w.until("POST", "/connectors", connector("in", "FileStreamSource", "file", in, "topic", "lines"), "201")
	w.until("GET", "/connectors/in/offsets", "", "position")

	w.until("PUT", "/connectors/in/pause", "", "202")
	w.until("GET", "/connectors/in/tasks/0/status", "", "PAUSED")
	task := orphan("workers-in-0", &kgo.Record{Topic: "lines"})
	w.until("DELETE", "/connectors/in", "", "204")
	if task.EndTransaction(t.Context(), kgo.TryCommit) == nil {
		t.Error("the transaction of a deleted connector was still open")
	}
}
