package worker_test

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// snapshotSource returns one record per call to Poll. All but the last are provisional.
type snapshotSource struct {
	values []string
	next   int
	// before is called before each record. If it returns an error, Poll returns that error.
	before func(ctx context.Context, next int) error
}

func (s *snapshotSource) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if s.next == len(s.values) {
		<-ctx.Done()
		return nil, nil
	}
	if err := s.before(ctx, s.next); err != nil {
		return nil, err
	}
	s.next++
	last := s.next == len(s.values)
	return []connect.SourceRecord{{Record: connect.Record{Topic: "rows", Value: s.values[s.next-1]},
		Source: map[string]any{}, Position: map[string]any{"done": last}, Provisional: !last}}, nil
}

func (*snapshotSource) Close() error { return nil }

// startSnapshot starts a snapshotSource, and a sink that copies its committed records to the file out.
func startSnapshot(t *testing.T, broker string, source snapshotSource, options ...string) (w *testWorker, out string) {
	w = startWorkerWith(t, func(o *worker.Options) {
		o.Plugins = append(o.Plugins, &connect.Plugin{Class: "SnapshotSource",
			Source: func(context.Context, connect.Config, func(map[string]any) map[string]any) (connect.Source, error) {
				return new(source), nil
			}})
	}, broker)
	out = filepath.Join(t.TempDir(), "out")
	w.until("POST", "/connectors", connector("in", "SnapshotSource", options...), "201")
	w.until("GET", "/connectors/in/topics", "", "rows")
	w.until("POST", "/connectors", connector("out", "FileStreamSink", "file", out, "topics", "rows"), "201")
	return w, out
}

func TestInterruptedSnapshotIsWrittenOnce(t *testing.T) {
	t.Parallel()
	var failed atomic.Bool
	_, out := startSnapshot(t, gregortest.Start(t).Addr(), snapshotSource{values: []string{"a", "b", "c"}, before: func(_ context.Context, next int) error {
		if next == 2 && !failed.Swap(true) {
			return &connect.RetryError{Err: errors.New("the database has crashed")}
		}
		return nil
	}})
	waitForFile(t, out, []byte("a\nb\nc\n"))
}

func TestSnapshotSkipsRejectedRecord(t *testing.T) {
	t.Parallel()
	source := snapshotSource{values: []string{"a", strings.Repeat("x", 5000), "c"}, before: func(context.Context, int) error { return nil }}
	_, out := startSnapshot(t, gregortest.Start(t).Addr(), source, "errors.tolerance", "all", "topic.creation.default.max.message.bytes", "2000")
	waitForFile(t, out, []byte("a\nc\n"))
}

// A row that is too large makes the snapshot fail. Once the user has fixed that row, the next snapshot writes all rows
// again, so the failed snapshot must not commit any.
func TestFailedSnapshotCommitsNothing(t *testing.T) {
	t.Parallel()
	source := snapshotSource{values: []string{"a", strings.Repeat("x", 5000), "c"}, before: func(context.Context, int) error { return nil }}
	w, _ := startSnapshot(t, gregortest.Start(t).Addr(), source, "topic.creation.default.max.message.bytes", "2000")
	w.until("GET", "/connectors/in/status", "", "FAILED")
	if _, text := w.call("GET", "/connectors/in/offsets", ""); strings.Contains(text, "done") {
		t.Errorf("the task has committed a position: %s", text)
	}
}

// TestLongSnapshotIsSplit runs a snapshot that outlasts the transaction timeout.
func TestLongSnapshotIsSplit(t *testing.T) {
	t.Parallel()
	var end atomic.Bool
	source := snapshotSource{values: make([]string, 100_000), before: func(ctx context.Context, _ int) error {
		if time.Sleep(20 * time.Millisecond); end.Load() {
			<-ctx.Done()
		}
		return nil
	}}
	w, _ := startSnapshot(t, gregortest.Start(t).Addr(), source, "producer.override.transaction.timeout.ms", "1000")
	w.until("GET", "/connectors/in/offsets", "", `"done":false`)
	end.Store(true)
}

// TestPausedSnapshotLeavesNoOpenTransaction checks that consumers do not have to wait for the transaction to time out.
func TestPausedSnapshotLeavesNoOpenTransaction(t *testing.T) {
	t.Parallel()
	broker, waiting := gregortest.Start(t), make(chan struct{})
	w, out := startSnapshot(t, broker.Addr(), snapshotSource{values: []string{"a", "b"}, before: func(ctx context.Context, next int) error {
		if next == 1 {
			close(waiting)
			<-ctx.Done()
		}
		return nil
	}}, "producer.override.transaction.timeout.ms", "600000")
	<-waiting
	w.until("PUT", "/connectors/in/pause", "", "202")
	client := newClient(t, broker.Addr())
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "rows", Value: []byte("later")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	waitForFile(t, out, []byte("later\n"))
}

func newClient(t *testing.T, broker string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// TestPositionBehindOpenTransactionIsRead restarts a task while another task has an open transaction in the offsets
// topic, as it might after its worker has crashed. That transaction hides the positions that follow it.
func TestPositionBehindOpenTransactionIsRead(t *testing.T) {
	t.Parallel()
	broker, dir := gregortest.Start(t), t.TempDir()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	w := startWorkerWith(t, func(o *worker.Options) { o.OffsetPartitions = 1 }, broker.Addr())
	appendTo(t, in, lines(0, 1))
	w.until("POST", "/connectors", connector("in", "FileStreamSource", "file", in, "topic", "lines"), "201")
	w.until("POST", "/connectors", connector("out", "FileStreamSink", "file", out, "topics", "lines"), "201")
	waitForFile(t, out, lines(0, 1))

	other := newClient(t, broker.Addr(), kgo.TransactionalID("other"))
	if err := other.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := other.ProduceSync(t.Context(), &kgo.Record{Topic: "connect-offsets", Key: []byte(`["other",{}]`)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	appendTo(t, in, lines(1, 2))
	waitForFile(t, out, lines(0, 2))
	epoch := func() int16 {
		found, err := kadm.NewClient(other).DescribeTransactions(t.Context(), "workers-in-0")
		if err != nil {
			t.Fatal(err)
		}
		return found["workers-in-0"].ProducerEpoch
	}
	before := epoch()
	w.until("POST", "/connectors/in/tasks/0/restart", "", "204")
	eventually(t, func() bool { return epoch() != before }, func() string { return "the task did not restart" })
	time.Sleep(500 * time.Millisecond) // if the task did not wait for the open transaction, it would repeat a line now
	if err := other.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	appendTo(t, in, lines(2, 3))
	waitForFile(t, out, lines(0, 3))
}

// reportingSource is an idle source with a fixed progress.
type reportingSource struct {
	snapshotSource
	progress string
}

func (s *reportingSource) Progress() string { return s.progress }

func TestProgressDoesNotOutliveItsTask(t *testing.T) {
	t.Parallel()
	var started atomic.Bool
	w := startWorkerWith(t, func(o *worker.Options) {
		o.Plugins = append(o.Plugins, &connect.Plugin{Class: "Reporting",
			Source: func(context.Context, connect.Config, func(map[string]any) map[string]any) (connect.Source, error) {
				if started.Swap(true) {
					return &reportingSource{}, nil
				}
				return &reportingSource{progress: "half of the rows"}, nil
			}})
	}, gregortest.Start(t).Addr())
	w.until("POST", "/connectors", connector("in", "Reporting"), "201")
	w.until("GET", "/connectors/in/tasks/0/status", "", "half of the rows")
	w.until("POST", "/connectors/in/tasks/0/restart", "", "204")
	var status string
	eventually(t, func() bool {
		_, status = w.call("GET", "/connectors/in/tasks/0/status", "")
		return strings.Contains(status, "RUNNING") && !strings.Contains(status, "half of the rows")
	}, func() string { return status })
}
