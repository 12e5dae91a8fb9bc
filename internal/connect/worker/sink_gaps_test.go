package worker_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// gapTest has a topic "t", and a worker for the connector "sink".
type gapTest struct {
	*testWorker
	broker, out string
	cluster     *kadm.Client
}

func newGapTest(t *testing.T, plugins ...*connect.Plugin) *gapTest {
	t.Parallel()
	g := &gapTest{broker: gregortest.Start(t).Addr(), out: filepath.Join(t.TempDir(), "out")}
	g.testWorker = startWorkerWith(t, func(o *worker.Options) { o.Plugins = append(o.Plugins, plugins...) }, g.broker)
	g.cluster = kadm.NewClient(g.client())
	g.must(g.cluster.CreateTopic(t.Context(), 1, 1, nil, "t"))
	g.until("GET", "/health", "", "healthy")
	return g
}

func (g *gapTest) must(_ any, err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *gapTest) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(g.broker), kgo.DefaultProduceTopic("t"))...)
	g.must(nil, err)
	g.t.Cleanup(client.Close)
	return client
}

func (g *gapTest) produce(client *kgo.Client, from, to int) {
	for i := from; i < to; i++ {
		g.must(client.ProduceSync(g.t.Context(), kgo.StringRecord(fmt.Sprint("line ", i))).First())
	}
}

func (g *gapTest) configure(options string) {
	config := fmt.Sprintf(`{"connector.class":"FileStreamSink","file":%q,%s}`, g.out, options)
	g.until("PUT", "/connectors/sink/config", config, `"name":"sink"`)
}

func (g *gapTest) committed(offset int) {
	g.t.Helper()
	g.until("GET", "/connectors/sink/offsets", "", fmt.Sprintf(`"kafka_offset":%d}`, offset))
}

func (g *gapTest) whileStopped(change func()) {
	g.until("PUT", "/connectors/sink/stop", "", "204")
	g.awaitEmptyGroup()
	change()
	g.until("PUT", "/connectors/sink/resume", "", "202")
}

func (g *gapTest) awaitEmptyGroup() {
	eventually(g.t, func() bool {
		groups, err := g.cluster.DescribeGroups(g.t.Context(), "connect-sink")
		return err == nil && groups["connect-sink"].State == "Empty"
	}, func() string { return "the task has not left its group" })
}

func (g *gapTest) recreate() {
	g.must(g.cluster.DeleteTopic(g.t.Context(), "t"))
	g.must(g.cluster.CreateTopic(g.t.Context(), 1, 1, nil, "t"))
}

func (g *gapTest) trim(before int64) {
	g.must(g.cluster.DeleteRecords(g.t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: before}}}))
}

func TestSinkFollowsRecreatedTopic(t *testing.T) {
	for _, option := range []string{"topics", "topics.regex"} {
		t.Run(option, func(t *testing.T) {
			g := newGapTest(t)
			g.produce(g.client(), 0, 2)
			g.configure(fmt.Sprintf(`%q:"t"`, option))
			waitForFile(t, g.out, lines(0, 2))
			g.recreate()
			g.produce(g.client(), 2, 5)
			g.committed(3)
			g.whileStopped(func() {
				g.recreate()
				g.produce(g.client(), 5, 9)
			})
			waitForFile(t, g.out, lines(0, 9))
		})
	}
}

func TestSinkNoticesNewTopic(t *testing.T) {
	for name, option := range map[string]string{"default": "", "own age": `,"consumer.override.metadata.max.age.ms":"0"`} {
		t.Run(name, func(t *testing.T) {
			g := newGapTest(t)
			g.must(g.cluster.CreateTopic(t.Context(), 1, 1, nil, "t1"))
			g.must(g.client().ProduceSync(t.Context(), &kgo.Record{Topic: "t1", Value: []byte("line 0")}).First())
			g.must(g.cluster.DeleteTopic(t.Context(), "t"))
			g.configure(`"topics.regex":"t1?"` + option)
			waitForFile(t, g.out, lines(0, 1))
			g.must(g.cluster.CreateTopic(t.Context(), 1, 1, nil, "t"))
			g.produce(g.client(), 1, 2)
			waitForFile(t, g.out, lines(0, 2))
		})
	}
}

func TestSinkReportsTrimmedRecords(t *testing.T) {
	g := newGapTest(t)
	g.produce(g.client(), 0, 3)
	g.trim(2) // no loss for a new sink
	g.configure(`"topics":"t"`)
	g.committed(3)
	g.whileStopped(func() {
		g.produce(g.client(), 3, 5)
		g.trim(4)
	})
	g.until("GET", "/connectors/sink/status", "",
		"offset 3 of t-0 was deleted before it was read; to continue without these records, set data.loss.policy=continue")
	waitForFile(t, g.out, lines(2, 3))
	g.configure(`"topics":"t","data.loss.policy":"continue"`)
	waitForFile(t, g.out, append(lines(2, 3), lines(4, 5)...))
}

func TestSinkPassesTrimmedMarker(t *testing.T) {
	for _, earlierRelease := range []bool{false, true} {
		t.Run(fmt.Sprint("earlier release ", earlierRelease), func(t *testing.T) {
			g := newGapTest(t)
			producer := g.client(kgo.TransactionalID("p"))
			g.must(nil, producer.BeginTransaction())
			g.produce(producer, 0, 2)
			g.must(nil, producer.EndTransaction(t.Context(), kgo.TryCommit))
			g.configure(`"topics":"t"`)
			g.committed(3)
			g.whileStopped(func() {
				if earlierRelease {
					atMarker := kadm.Offsets{"t": {0: {Topic: "t", At: 2}}}
					g.must(nil, g.cluster.CommitAllOffsets(t.Context(), "connect-sink", atMarker))
				}
				g.trim(3)
				g.produce(g.client(), 2, 3)
			})
			waitForFile(t, g.out, lines(0, 3))
		})
	}
}

// hoarder is a sink that never writes the records from offset 1 on.
type hoarder struct{}

func (hoarder) Put(context.Context, []*connect.Record) error { return nil }
func (hoarder) Close() error                                 { return nil }
func (hoarder) Full() bool                                   { return false }
func (hoarder) Forget([]connect.Partition)                   {}
func (hoarder) Kept(context.Context) (map[connect.Partition]int64, error) {
	return map[connect.Partition]int64{{Topic: "t"}: 1}, nil
}

func TestSinkReportsRecordsDeletedWithTopic(t *testing.T) {
	open := func(context.Context, connect.Config) (connect.Sink, error) { return hoarder{}, nil }
	g := newGapTest(t, &connect.Plugin{Class: "Hoarder", Sink: open})
	g.produce(g.client(), 0, 3)
	g.until("POST", "/connectors", connector("sink", "Hoarder", "topics", "t"), "201")
	g.committed(1)
	g.recreate()
	g.until("GET", "/connectors/sink/status", "", "offsets 1 to 2 of t-0")
	g.until("GET", "/connectors/sink/offsets", "", `"offsets":[]`)
	g.produce(g.client(), 0, 2)
	g.until("POST", "/connectors/sink/tasks/0/restart", "", "204")
	g.committed(1)
}
