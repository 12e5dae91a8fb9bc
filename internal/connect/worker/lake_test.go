package worker_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/connector/icebergsink"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/laketest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

const (
	warehouseOption = "iceberg.catalog.warehouse"
	// These begin the options of the two remedies.
	accept, rebuild = "iceberg.accept", "iceberg.topic."
)

// lake is a gapTest whose connector writes Iceberg tables to a directory.
type lake struct {
	*gapTest
	node   *gregortest.Broker
	config map[string]string
	wrap   func(host.TableSink) host.TableSink // may be set before the connector is created
}

func newLake(t *testing.T, options ...gregortest.Option) *lake {
	t.Parallel()
	return startLake(t, options...)
}

func startLake(t *testing.T, options ...gregortest.Option) *lake {
	l := &lake{config: map[string]string{"connector.class": "IcebergSink", "topics": "t", warehouseOption: t.TempDir(),
		"value.converter": "JsonConverter", "value.converter.schemas.enable": "false", "iceberg.control.commit.interval-ms": "1000"}}
	l.node = gregortest.Start(t, options...)
	l.gapTest = &gapTest{broker: l.node.Addr(), testWorker: &testWorker{t: t}}
	l.testWorker = l.addWorker("")
	l.cluster = kadm.NewClient(l.client())
	l.create("t", 1)
	return l
}

// addWorker starts a worker. Unless disk is empty, it has that directory in place of the warehouse, like another machine.
func (l *lake) addWorker(disk string, edits ...func(*worker.Options)) *testWorker {
	plugin := icebergsink.Plugin("4.4.0", memory.NewPool(64<<20))
	open := plugin.Sink
	plugin.Sink = func(ctx context.Context, config connect.Config) (connect.Sink, error) {
		if disk != "" {
			config[warehouseOption] = disk
		}
		sink, err := open(ctx, config)
		if err == nil && l.wrap != nil {
			sink = l.wrap(sink.(host.TableSink))
		}
		return sink, err
	}
	w := startWorkerWith(l.t, func(o *worker.Options) {
		o.Plugins = append(o.Plugins, plugin)
		for _, edit := range edits {
			edit(o)
		}
	}, l.broker)
	w.until("GET", "/health", "", `"healthy`)
	return w
}

func (l *lake) create(topic string, partitions int32) {
	l.must(l.cluster.CreateTopic(l.t.Context(), partitions, 1, nil, topic))
}

func (l *lake) body() string {
	text, _ := json.Marshal(l.config)
	return string(text)
}

// set creates or changes the connector. It takes pairs of options and values.
func (l *lake) set(options ...string) {
	l.t.Helper()
	for pair := range slices.Chunk(options, 2) {
		l.config[pair[0]] = pair[1]
	}
	l.until("PUT", "/connectors/sink/config", l.body(), `"name":"sink"`)
}

// begin creates the connector, and waits until the table and the group have the records a, b and c.
func (l *lake) begin() *lake {
	l.write("t", "abc")
	l.set()
	l.committed(3)
	return l
}

// write writes a record for each letter, to the partitions in turn.
func (l *lake) write(topic, letters string) {
	l.writeWith(l.client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner())), topic, letters)
}

func (l *lake) writeWith(client *kgo.Client, topic, letters string) {
	var records []*kgo.Record
	for _, letter := range letters {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte{byte(letter)}, Value: fmt.Appendf(nil, `{"v":"%c"}`, letter)})
	}
	l.must(nil, client.ProduceSync(l.t.Context(), records...).FirstErr())
}

func (l *lake) transact(letters string, end kgo.TransactionEndTry) {
	client := l.client(kgo.TransactionalID("writer"))
	l.must(nil, client.BeginTransaction())
	l.writeWith(client, "t", letters)
	l.must(nil, client.EndTransaction(l.t.Context(), end))
}

// has waits until a table has exactly one row for each of the sorted letters.
func (l *lake) has(table, letters string) {
	l.t.Helper()
	var values []string
	var err error
	eventually(l.t, func() bool {
		values, err = laketest.Column(l.t.Context(), l.config[warehouseOption], table, "v")
		return err == nil && strings.Join(values, "") == letters
	}, func() string {
		return fmt.Sprintf("%s has %v (%v), want %s: %s", table, values, err, letters, l.status())
	})
}

func (l *lake) status() string {
	_, text := l.call("GET", "/connectors/sink/status", "")
	return text
}

func (l *lake) shows(text string) {
	l.t.Helper()
	l.until("GET", "/connectors/sink/status", "", text)
}

func (l *lake) isCalm() {
	l.t.Helper()
	l.shows(`"tables"`)
	if status := l.status(); strings.Contains(status, "warnings") || strings.Contains(status, "FAILED") {
		l.t.Errorf("a problem although nothing is wrong: %s", status)
	}
}

// remedy waits for a stop, and sets an option as it is printed. It returns the value.
func (l *lake) remedy(reason, prefix string) string {
	l.t.Helper()
	var option, value string
	eventually(l.t, func() bool {
		status := l.status()
		option, value = laketest.Remedy(status, prefix)
		return option != "" && value != l.config[option] && strings.Contains(status, reason)
	}, func() string { return fmt.Sprintf("want a new stop with %q, got %s", reason, l.status()) })
	l.set(option, value)
	return value
}

func (l *lake) restart() { l.until("POST", "/connectors/sink/restart?includeTasks=true", "", "202") }

func (l *lake) resetGroup(offset int64) {
	offsets := kadm.Offsets{"t": {0: {Topic: "t", At: offset, LeaderEpoch: -1}}}
	l.must(nil, l.cluster.CommitAllOffsets(l.t.Context(), "connect-sink", offsets))
}

// save copies a directory, and returns a function that puts the copy in its place.
func (l *lake) save(dir string) (restore func()) {
	saved := l.t.TempDir()
	l.must(nil, os.CopyFS(saved, os.DirFS(dir)))
	return func() {
		l.must(nil, os.RemoveAll(dir))
		l.must(nil, os.CopyFS(dir, os.DirFS(saved)))
	}
}

// holdingSink commits only when it must.
type holdingSink struct {
	host.TableSink
	got chan struct{} // a value for each record
}

func (s holdingSink) Due(string) bool { return false }

func (s holdingSink) Put(ctx context.Context, records []*connect.Record) error {
	for range records {
		s.got <- struct{}{}
	}
	return s.TableSink.Put(ctx, records)
}

// hold makes the sink a holdingSink. The result waits until it has got more records.
func (l *lake) hold() (await func(records int)) {
	got, sum := make(chan struct{}, 100), 0
	l.wrap = func(s host.TableSink) host.TableSink { return holdingSink{s, got} }
	return func(records int) {
		l.t.Helper()
		sum += records
		eventually(l.t, func() bool { return len(got) >= sum }, l.status)
	}
}
