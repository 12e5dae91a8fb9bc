package worker_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// withNeighbor adds the topic u, with which nothing is wrong.
func (l *lake) withNeighbor() *lake {
	l.create("u", 1)
	l.config["topics"] = "t,u"
	return l
}

// stopsAlone waits for a critical problem, and checks that the table of u still gets records.
func (l *lake) stopsAlone(reason string) {
	l.t.Helper()
	eventually(l.t, func() bool {
		var status struct{ Tasks []worker.Trouble }
		_, body, _ := strings.Cut(l.status(), "{")
		l.must(nil, json.Unmarshal([]byte("{"+body), &status))
		if strings.Contains(body, "FAILED") {
			l.t.Fatalf("the task has failed: %s", body)
		}
		return len(status.Tasks) == 1 && strings.Contains(fmt.Sprint(status.Tasks[0].Critical), reason)
	}, l.status)
	l.write("u", "n")
	l.has("default.u", "n")
}

// calmsDown waits until the status has tables, and no problem.
func (l *lake) calmsDown() {
	l.t.Helper()
	eventually(l.t, func() bool {
		status := l.status()
		return strings.Contains(status, `"tables"`) && !strings.Contains(status, "warnings") && !strings.Contains(status, "critical")
	}, l.status)
}

func TestTableStopsAloneAtBadRecord(t *testing.T) {
	for stage, bad := range map[string]*kgo.Record{
		"converter":      kgo.KeyStringRecord("x", "{"),
		"transformation": kgo.KeyStringRecord("x", "7"),
		"sink":           kgo.StringRecord(`{"v":"x"}`),
	} {
		t.Run(stage, func(t *testing.T) {
			l := newLakeOfUpserts(t).withNeighbor()
			l.write("t", "ab")
			l.must(l.client().ProduceSync(t.Context(), bad).First())
			l.write("t", strings.Repeat("c", 600))
			l.must(l.client().ProduceSync(t.Context(), kgo.StringRecord("{")).First())
			l.set("transforms", "less", "transforms.less.type", "org.apache.kafka.connect.transforms.ReplaceField$Value",
				"transforms.less.exclude", "secret")
			l.stopsAlone("table default.t has stopped: record at offset 2 of t")
			l.committed(2)
			l.has("default.t", "ab")
			l.config["errors.deadletterqueue.topic.name"] = "letters"
			l.remedy("offset 2", "errors.tolerance")
			l.has("default.t", "abc")
			l.shows(`"skipped":2`)
			l.calmsDown()
		})
	}
}

func TestTableStopsAloneAndRepeatsNothingInOtherPartitions(t *testing.T) {
	l := newLake(t).withNeighbor()
	l.must(l.cluster.UpdatePartitions(t.Context(), 3, "t"))
	l.write("t", "abc")
	bad := &kgo.Record{Partition: 1, Value: []byte("{")}
	l.must(l.client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), bad).First())
	l.write("t", "def")
	l.set()
	l.stopsAlone("partition 1")
	l.remedy("partition 1", "errors.tolerance")
	l.has("default.t", "abcdef")
}

func TestTableStopsAloneAtEvents(t *testing.T) {
	for reason, c := range map[string]struct {
		happen func(*lake)
		remedy string
	}{
		"created again":  {(*lake).recreate, accept},
		"it was dropped": {func(l *lake) { l.must(nil, os.RemoveAll(l.config[warehouseOption]+"/default/t")) }, accept},
		"deleted before": {func(l *lake) {
			l.whileStopped(func() {
				l.write("t", "x")
				l.trim(4)
			})
		}, "data.loss.policy"},
	} {
		t.Run(reason, func(t *testing.T) {
			l := newLake(t).withNeighbor().begin()
			c.happen(l)
			l.write("t", "d")
			l.stopsAlone(reason)
			l.remedy(reason, c.remedy)
			l.has("default.t", "abcd")
			l.calmsDown()
		})
	}
}

func TestTableStopsAloneAtErrorOfTheSink(t *testing.T) {
	l := newLake(t).withNeighbor()
	l.write("u", "a")
	l.set()
	l.has("default.u", "a")
	l.create("v", 1)
	l.whileStopped(func() {
		l.set("iceberg.tables.auto-create-enabled", "false", "topics", "t,u,v")
		l.write("t", "a")
		l.write("v", "a")
	})
	const cause = "has stopped: it does not exist; create it, or set iceberg.tables.auto-create-enabled=true"
	l.shows(`"critical":["table default.t ` + cause + `","table default.v ` + cause + `"]`)
	l.write("u", "b")
	l.has("default.u", "ab")
	l.remedy(cause, "iceberg.tables.auto")
	l.has("default.v", "a")
	l.calmsDown()
}

// fetchCount counts the records of the topic t that a worker's clients have fetched.
type fetchCount struct{ atomic.Int64 }

func (c *fetchCount) OnFetchRecordBuffered(r *kgo.Record) {
	if r.Topic == "t" {
		c.Add(1)
	}
}

func TestTableStopsAloneAndIsNotFetched(t *testing.T) {
	l, fetched := newLake(t).withNeighbor(), &fetchCount{}
	l.stop()
	l.testWorker = l.addWorker("", func(o *worker.Options) {
		dial := o.Client
		o.Client = func(options ...kgo.Opt) (*kgo.Client, error) { return dial(append(options, kgo.WithHooks(fetched))...) }
	})
	l.must(l.client().ProduceSync(t.Context(), kgo.StringRecord("{")).First())
	l.set()
	l.stopsAlone("offset 0") // its record ends the last fetch that has asked for t
	before := fetched.Load()
	l.write("t", "abc")
	l.write("u", "o")
	l.has("default.u", "no")
	if more := fetched.Load() - before; more > 0 {
		t.Errorf("the task has fetched %d records for a stopped table", more)
	}
}

func TestTableStopsAloneUntilRestart(t *testing.T) {
	l := newLake(t).withNeighbor().begin()
	dir := l.config[warehouseOption] + "/default/t"
	restore := l.save(dir)
	l.whileStopped(func() { l.must(nil, os.RemoveAll(dir)) })
	l.write("t", "d")
	l.stopsAlone("bring that back, and restart the connector")
	restore()
	l.until("POST", "/connectors/sink/restart?includeTasks=true&onlyFailed=true", "", "RESTARTING")
	l.has("default.t", "abcd")
	l.calmsDown()
}

func TestTableStopsAloneWithAnother(t *testing.T) {
	for name, remedy := range map[string]func(*lake){
		"accepted": func(l *lake) {
			_, common, _ := strings.Cut(l.status(), "to continue all that can, set "+accept+"=")
			tokens, _, _ := strings.Cut(common, `"`)
			l.set(accept, tokens)
			l.has("default.v", "a")
		},
		"rebuilt": func(l *lake) {
			l.set("iceberg.tables", "new.${topic}")
			l.has("new.v", "a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLake(t).withNeighbor()
			l.create("v", 1)
			l.write("v", "a")
			l.config["topics"] = "t,u,v"
			l.begin().committed(1)
			l.whileStopped(func() { l.must(nil, os.RemoveAll(l.config[warehouseOption]+"/default")) })
			l.stopsAlone("2 tables have stopped. To build all of the connector's tables anew, change iceberg.tables")
			remedy(l)
			l.calmsDown()
		})
	}
}

func TestTableStopsAloneAndLosesItsTopic(t *testing.T) {
	l := newLake(t).withNeighbor()
	l.write("t", "a")
	l.must(l.client().ProduceSync(t.Context(), kgo.StringRecord("{")).First())
	l.write("t", "b")
	l.set()
	l.stopsAlone("offset 1")
	l.must(l.cluster.DeleteTopic(t.Context(), "t"))
	l.shows("offsets 1 to 2 of t-0")
	l.write("u", "o")
	l.has("default.u", "no")
	l.until("POST", "/connectors/sink/tasks/0/restart", "", "204")
	l.calmsDown()
}

func TestTableWarnsOfMissingStart(t *testing.T) {
	for _, option := range []string{accept, "data.loss.policy"} {
		t.Run(option, func(t *testing.T) {
			l := newLake(t)
			l.write("t", "xya")
			l.trim(2)
			l.set()
			l.has("default.t", "a")
			l.whileStopped(func() {})
			l.remedy("lacks the start of topic", option)
			l.calmsDown()
			l.shows(`"missing":2`)
		})
	}
}

func TestTableContinuesWithTheAdvisedConverter(t *testing.T) {
	l := newLake(t)
	registry, err := sr.NewClient(sr.URLs(l.node.RegistryURL()))
	l.must(nil, err)
	const text = `{"type":"record","name":"r","fields":[{"name":"v","type":"string"}]}`
	schema, err := registry.CreateSchema(t.Context(), "t-value", sr.Schema{Schema: text})
	l.must(nil, err)
	l.must(l.client().ProduceSync(t.Context(), kgo.SliceRecord([]byte{0, 0, 0, 0, byte(schema.ID), 2, 'a'})).First())
	l.set("errors.tolerance", "all", "value.converter.schema.registry.url", l.node.RegistryURL())
	l.shows("check its converters")
	l.set("errors.tolerance", "none")
	l.shows("set value.converter to AvroConverter")
	l.set("value.converter", "AvroConverter")
	l.has("default.t", "a")
	l.calmsDown()
}

func TestTableOfCompactedTopicHasItsStart(t *testing.T) {
	l := newLake(t, gregortest.With("log.cleaner.backoff.ms", "10"))
	configs := map[string]*string{"cleanup.policy": new("compact"), "segment.ms": new("1"), "min.cleanable.dirty.ratio": new("0")}
	l.must(l.cluster.CreateTopic(t.Context(), 1, 1, configs, "c"))
	writer := l.client()
	eventually(t, func() bool {
		l.writeWith(writer, "c", "a")
		reader := l.client(kgo.ConsumeTopics("c"))
		defer reader.Close()
		return reader.PollRecords(t.Context(), 1).Records()[0].Offset > 2
	}, func() string { return "the topic is not compacted" })
	l.set("topics", "c", "iceberg.tables.upsert-mode-enabled", "true")
	l.shows(`"rows":1`)
	l.isCalm()
}

// endlessSnapshot is a source that never gets past its first table.
type endlessSnapshot struct{}

func (endlessSnapshot) Progress() string { return "snapshot: table 1 of 2" }
func (endlessSnapshot) Close() error     { return nil }

func (endlessSnapshot) Poll(context.Context) ([]connect.SourceRecord, error) {
	time.Sleep(50 * time.Millisecond)
	return nil, nil
}

func TestTableWarnsOfDeletedTopic(t *testing.T) {
	l := newLake(t).withNeighbor()
	l.stop()
	slow := &connect.Plugin{Class: "Slow", Options: []connect.Option{{Name: "topic.prefix"}}}
	slow.Source = func(context.Context, connect.Config, func(map[string]any) map[string]any) (connect.Source, error) {
		return endlessSnapshot{}, nil
	}
	l.testWorker = l.addWorker("", func(o *worker.Options) { o.Plugins = append(o.Plugins, slow) })
	l.begin()
	l.must(l.cluster.DeleteTopic(t.Context(), "t"))
	const warning = "the topic t does not exist; correct the option topics"
	l.shows(warning)
	l.until("POST", "/connectors", connector("slow", "Slow", "topic.prefix", "t"), "201")
	l.calmsDown()
	l.until("DELETE", "/connectors/slow", "", "204")
	l.shows(warning)
	l.set("topics", "u")
	l.calmsDown()
}
