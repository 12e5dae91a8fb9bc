package worker_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

func TestTableHasNoAbortedRecords(t *testing.T) {
	l := newLake(t)
	l.transact("x", kgo.TryAbort)
	l.transact("ab", kgo.TryCommit)
	l.transact("y", kgo.TryAbort)
	l.set()
	l.committed(7)
	l.whileStopped(func() {
		l.trim(7) // no loss, because the position is past the markers
		l.transact("c", kgo.TryCommit)
	})
	l.has("default.t", "abc")
	l.isCalm()
}

func TestTableCommitsAtStopAndDeletionButNotWhileIdle(t *testing.T) {
	l := newLake(t)
	await := l.hold()
	l.set()
	l.write("t", "ab")
	await(2)
	l.whileStopped(func() { l.has("default.t", "ab") })
	l.shows(`"rows":2`)
	l.whileStopped(func() {})
	l.write("t", "c")
	await(1)
	l.must(l.cluster.DeleteTopic(t.Context(), "t"))
	l.has("default.t", "abc")
	if versions, _ := os.ReadDir(l.config[warehouseOption] + "/default/t/metadata"); strings.Count(fmt.Sprint(versions), "snap-") != 2 {
		t.Errorf("want two snapshots, got %v", versions)
	}
}

func TestTableWinsOverItsGroup(t *testing.T) {
	l := newLake(t).begin()
	l.whileStopped(func() {
		l.until("DELETE", "/connectors/sink/offsets", "", "each table has its own position")
		l.until("PATCH", "/connectors/sink/offsets", `{"offsets":[{}]}`, "each table has its own position")
		l.must(l.cluster.DeleteGroup(t.Context(), "connect-sink")) // as when its offsets expire
	})
	l.committed(3)
	l.isCalm()
	l.whileStopped(func() { l.resetGroup(1) })
	l.shows("which has no effect")
	l.write("t", "d")
	l.has("default.t", "abcd")
	l.restart()
	l.calmsDown()
}

func TestTableContinuesAfterRepeatedCommands(t *testing.T) {
	l := newLake(t).begin()
	l.until("PATCH", "/connectors/sink/config", `{"iceberg.control.commit.interval-ms":"60"}`, "milliseconds")
	l.until("PATCH", "/connectors/sink/config", `{"iceberg.maintenance.snapshot-age-ms":"86400"}`, "milliseconds")
	l.set()
	l.until("DELETE", "/connectors/sink", "", "204")
	l.set(accept, "0badc0de")
	l.write("t", "d")
	l.has("default.t", "abcd")
	l.stop()
	l.testWorker = l.addWorker("") // at another address
	l.write("t", "e")
	l.has("default.t", "abcde")
	l.set("iceberg.tables", "new.${topic}")
	l.has("new.t", "abcde")
	l.isCalm()
}

func TestTableIgnoresSchemaIDs(t *testing.T) {
	l := newLake(t)
	registry, err := sr.NewClient(sr.URLs(l.node.RegistryURL()))
	l.must(nil, err)
	l.set("value.converter", "AvroConverter", "value.converter.schema.registry.url", l.node.RegistryURL())
	for i, letter := range []byte("ab") {
		text := fmt.Sprintf(`{"type":"record","name":"%c","fields":[{"name":"v","type":"string"}]}`, letter)
		schema, err := registry.CreateSchema(t.Context(), "t-value", sr.Schema{Schema: text})
		l.must(nil, err)
		l.must(l.client().ProduceSync(t.Context(), kgo.SliceRecord([]byte{0, 0, 0, 0, byte(schema.ID), 2, letter})).First())
		l.has("default.t", "ab"[:i+1])
		l.must(registry.DeleteSubject(t.Context(), "t-value", sr.SoftDelete))
	}
}

func TestTableCountsSkippedRecords(t *testing.T) {
	l := newLake(t)
	l.must(l.client().ProduceSync(t.Context(), kgo.SliceRecord([]byte{0, 0, 0, 0, 1, 2})).First())
	l.set()
	l.shows("set value.converter to AvroConverter")
	l.set("errors.tolerance", "all")
	l.shows(`"skipped":1`) // without a table
	l.shows("has skipped each record so far")
	l.whileStopped(func() { l.write("t", "a") })
	l.committed(2)
	l.shows(`"rows":1`)
	l.isCalm()
	l.whileStopped(func() { l.set("errors.tolerance", "none") })
	l.must(l.client().ProduceSync(t.Context(), kgo.StringRecord("{")).First())
	l.shows("set errors.tolerance=all")
	l.set("errors.tolerance", "all")
	l.shows(`"skipped":2`)
}

func TestTableKeepsWhatAJSONSchemaAllows(t *testing.T) {
	l := newLake(t)
	registry, err := sr.NewClient(sr.URLs(l.node.RegistryURL()))
	l.must(nil, err)
	const text = `{"type":"object","properties":{"v":{"type":"string","default":"a"},"n":{"type":"integer"},
			"o":{"type":"object","properties":{"x":{"type":"integer"}}}}}`
	schema, err := registry.CreateSchema(t.Context(), "t-value", sr.Schema{Schema: text, Type: sr.TypeJSON})
	l.must(nil, err)
	for _, value := range []string{`{"extra":1}`, `{"v":"b","n":18446744073709551615}`, `{"v":"c","o":{"y":1}}`, `{"n":1.5}`} {
		l.must(l.client().ProduceSync(t.Context(), kgo.SliceRecord(append([]byte{0, 0, 0, 0, byte(schema.ID)}, value...))).First())
	}
	l.config["iceberg.tables.misfit-policy"] = "rest"
	l.set("value.converter", "JsonSchemaConverter", "value.converter.schema.registry.url", l.node.RegistryURL(), "errors.tolerance", "all")
	l.has("default.t", "abc")
	l.shows(`"misfits":{"extra":1,"n":1,"o":1}`)
	l.shows(`"skipped":1`)
}

func TestTableOfSeveralWorkersIsNotRebuiltInADirectory(t *testing.T) {
	l := newLake(t).begin()
	l.addWorker("")
	l.whileStopped(func() {
		l.must(l.cluster.DeleteTopic(t.Context(), "t"))
		l.create("t", 1)
	})
	l.shows("which several workers cannot do in a directory")
	if status := l.status(); strings.Contains(status, host.TableOption("t")) {
		t.Error(status)
	}
}

func TestTableRecordsGaps(t *testing.T) {
	l := newLake(t)
	l.write("t", "xab")
	l.trim(1)
	l.set()
	l.committed(3)
	l.whileStopped(func() {
		l.write("t", "yzc")
		l.trim(5)
	})
	l.remedy("offsets 3 to 4 of t-0", "data.loss.policy")
	l.has("default.t", "abc")
	l.whileStopped(func() {})
	l.shows(`"gaps":[{"partition":0,"from":0,"to":1},{"partition":0,"from":3,"to":5}],"missing":3`)
}

func TestTablesGoWholeToTasks(t *testing.T) {
	l := newLake(t)
	l.create("u", 3)
	l.write("u", "abc")
	l.set("topics", "t,u", "tasks.max", "2")
	l.shows(`"tables":[{"topic":"t"`)
	l.shows(`"tables":[{"topic":"u"`)
	l.has("default.u", "abc")
	l.set("topics", "", "topics.regex", "[t-v]", "tasks.max", "3", "consumer.override.metadata.max.age.ms", "100")
	l.write("u", "def")
	l.has("default.u", "abcdef")
	l.create("v", 2)
	l.must(l.cluster.UpdatePartitions(t.Context(), 4, "u"))
	l.write("u", "ghij")
	l.write("v", "ab")
	l.has("default.u", "abcdefghij")
	l.has("default.v", "ab")
	eventually(t, func() bool { return strings.Count(l.status(), `"topic":`) == 3 }, l.status)
}

// pickySink rejects the records with the key x, after it has taken the others.
type pickySink struct{ host.TableSink }

func (s pickySink) Put(ctx context.Context, records []*connect.Record) error {
	rejected := connect.Rejected{}
	for i, r := range records {
		if fmt.Sprintf("%s", r.Key) == "x" {
			rejected[i] = os.ErrInvalid
		} else if err := s.TableSink.Put(ctx, records[i:i+1]); err != nil {
			return err
		}
	}
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

func TestTableDoesNotPassUnstoredDeadLetter(t *testing.T) {
	l := newLake(t)
	await := l.hold()
	holding := l.wrap
	l.wrap = func(s host.TableSink) host.TableSink { return pickySink{holding(s)} }
	l.must(l.cluster.CreateTopic(t.Context(), 1, 1, map[string]*string{"max.message.bytes": new("20")}, "small"))
	l.set("errors.tolerance", "all", "errors.deadletterqueue.topic.name", "small")
	l.write("t", "a")
	await(1)
	l.write("t", "xb")
	await(1)
	l.shows("FAILED")
	l.set("errors.deadletterqueue.topic.name", "letters")
	eventually(t, func() bool {
		ends, _ := kadm.NewClient(l.client()).ListEndOffsets(t.Context(), "letters")
		return ends["letters"][0].Offset == 1
	}, l.status)
	l.whileStopped(func() { l.has("default.t", "ab") })
}

// slowSink has a warning and progress while its commits wait.
type slowSink struct {
	host.TableSink
	release   chan struct{}
	isWaiting atomic.Bool
}

func (s *slowSink) Commit(ctx context.Context, topic string, p host.TablePosition) (host.TableState, error) {
	s.isWaiting.Store(true)
	select {
	case <-s.release:
	case <-ctx.Done():
	}
	s.isWaiting.Store(false)
	return s.TableSink.Commit(ctx, topic, p)
}

func (s *slowSink) Tables() []host.TableStatus {
	tables := s.TableSink.Tables()
	if s.isWaiting.Load() {
		tables[0].Progress, tables[0].Warnings = "half done", []string{"it is slow"}
	}
	return tables
}

func TestTableShowsProgressWhileItsCommitWaits(t *testing.T) {
	l, release := newLake(t), make(chan struct{})
	l.wrap = func(s host.TableSink) host.TableSink { return &slowSink{TableSink: s, release: release} }
	l.write("t", "a")
	l.set()
	l.shows(`"progress":"table default.t: half done","warnings":["table default.t: it is slow"]`)
	close(release)
	l.shows(`"rows":1`)
	l.isCalm()
}

func TestTableInDirectoryStaysWithItsWorker(t *testing.T) {
	l := newLake(t).begin()
	l.stop()
	l.testWorker = l.addWorker("") // a node often gets another address before others join it
	l.until("GET", "/connectors/sink/tasks", "", l.url)
	first, disk := l.testWorker, t.TempDir()
	l.testWorker = l.addWorker(disk)
	l.until("PUT", "/connectors/second/config", l.body(), "need a single worker")
	l.addWorker(disk)
	l.set("tasks.max", "3", "topics", "r,s,t")
	l.write("t", "d")
	l.has("default.t", "abcd")
	home := `"worker_id":"` + strings.TrimPrefix(first.url, "http://")
	for task := range 3 {
		l.shows(fmt.Sprintf(`{"id":%d,"state":"RUNNING",%s`, task, home))
	}
	first.stop()
	l.write("t", "e")
	l.shows("is not in this worker's directory")
	if entries, _ := os.ReadDir(disk); len(entries) > 0 {
		t.Errorf("another worker has written %v", entries)
	}
	l.shows("mount its directory on all workers and restart the connector")
	l.must(nil, os.Remove(disk))
	l.must(nil, os.Symlink(l.config[warehouseOption], disk))
	l.restart()
	l.has("default.t", "abcde")
}

func TestTableIsNotVerified(t *testing.T) {
	l := newLake(t)
	l.stop()
	capture := &connect.Plugin{Class: "Capture", Options: []connect.Option{{Name: debezium.ChunkSizeOption}}}
	l.testWorker = l.addWorker("", func(o *worker.Options) { o.Plugins = append(o.Plugins, capture) })
	l.set("topics", "shop.public.orders")
	const source = `{"name":"shop","initial_state":"STOPPED","config":{"connector.class":"Capture","topic.prefix":"shop"}}`
	l.until("POST", "/connectors", source, "201")
	l.until("POST", "/connectors/shop/verifications", `{"sink":"sink"}`, "cannot be compared")
	l.until("POST", "/connectors/shop/verifications", `{"tables":["public.orders"]}`, "200")
	l.until("GET", "/connectors/shop/verifications", "", `"unchecked_sinks":["sink"]`)
}
