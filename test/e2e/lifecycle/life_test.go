//go:build integration

package lifecycle

import (
	"cmp"
	"slices"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

// row is something that holds state about a topic.
type row struct {
	name string
	test func(*cell)
	// inNode means that a node holds the state. To stop the holder is to stop the leader of the topic.
	inNode bool
	// cannot says why cells do not apply, by column or by mode.
	cannot map[string]string
	// refuses contains words of the error with which the cluster refuses an event, by column.
	refuses map[string]string
}

const running, stopped = "running", "stopped"

var rows = []row{
	{name: "classic-group", test: reads(classicGroup)},
	{name: "kip848-group", test: reads(consumerGroup)},
	{name: "share-group", test: reads(shareGroup)},
	{name: "dead-letters", test: deadLetters},
	{name: "redrive", test: reads(redrive),
		cannot: map[string]string{running: "the command reads the dead letter topic to its end, and exits"}},
	{name: "delayed-records", test: delayedRecords, inNode: true, refuses: map[string]string{"compaction": "timed.delivery.enable"}},
	{name: "key-index", test: keyIndex, inNode: true, refuses: map[string]string{"more-partitions": "key.index.enable"}},
	{name: "event-store", test: eventStore, refuses: map[string]string{"more-partitions": "key.index.enable"}},
	{name: "tiering", test: tiering, inNode: true, refuses: map[string]string{"compaction": "compact"}},
	{name: "backup", test: backedUp, inNode: true},
	{name: "trash", test: trashed, inNode: true},
	{name: "streams-stateless", test: reads(statelessApp)},
	{name: "streams-count", test: reads(countingApp)},
	{name: "streams-global-table", test: globalTable},
	{name: "registry", test: registries, refuses: map[string]string{"more-partitions": "keeps its partitions"},
		cannot: map[string]string{"erasure": "the cluster refuses to erase keys of the registry's topic",
			"trimmed": "the registry's topic is always compacted", "retention": "the registry's topic is always compacted"}},
	{name: "http-member", test: reads(httpMember)},
	{name: "http-assigned", test: reads(httpAssigned),
		cannot: map[string]string{"more-partitions": "the client chooses the partitions"}},
	{name: "http-stream", test: reads(httpStream)},
	{name: "consume", test: reads(consume),
		cannot: map[string]string{stopped: "without a group, the command stores no position"}},
	{name: "consume-group", test: reads(consumeInGroup)},
	{name: "consume-from-end", test: reads(consumeFromEnd),
		cannot: map[string]string{stopped: "the user asks to skip what is there at the start"}},
	{name: "console-tail", test: reads(consoleTail),
		cannot: map[string]string{stopped: "a live view always starts at the end"}},
	{name: "console-search", test: consoleSearch,
		cannot: map[string]string{running: "between two pages, only the client's cursor exists"}},
	{name: "sink", test: reads(fileSink)},
	{name: "iceberg", test: reads(icebergSink)},
	{name: "upserts", test: reads(icebergUpserts),
		cannot: map[string]string{"more-partitions": "the table stops, as TestTableOfUpsertsStopsAtMorePartitions shows"}},
	{name: "mirror", test: reads(mirror)},
	{name: "mirror-copy", test: writes(mirrorCopy), cannot: writers},
	{name: "file-source", test: writes(fileSource), cannot: writers},
	{name: "postgres-source", test: writes(postgresSource), cannot: writers},
	{name: "link", test: reads(linkedCopy)},
}

// writers are the exceptions of what writes to its topic from the start.
var writers = map[string]string{"promoted": "a copy refuses writes until it is promoted"}

const binary = "../../../bin/gregor"

// nodeFlags returns flags that make a node's background work prompt.
func nodeFlags(t testing.TB) []string {
	flags := []string{"--bucket", "file://" + t.TempDir()}
	for _, setting := range []string{
		"auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0", "link.sync.interval.ms=200",
		"log.cleaner.backoff.ms=300", "log.retention.check.interval.ms=300", "remote.log.manager.task.interval.ms=300",
		"group.consumer.min.heartbeat.interval.ms=500", "group.consumer.heartbeat.interval.ms=500",
		"group.share.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500",
		"group.streams.initial.rebalance.delay.ms=0", "group.streams.min.heartbeat.interval.ms=500", "group.streams.heartbeat.interval.ms=500",
		"offsets.topic.num.partitions=2", "share.coordinator.state.topic.num.partitions=2", "transaction.state.log.num.partitions=2",
	} {
		flags = append(flags, "--set", setting)
	}
	return flags
}

// maxCells limits how many cells use the shared node at a time. A client can have only 16 HTTP streams.
const maxCells = 15

// TestLife starts the cells in goroutines. With t.Parallel, only one would run on each core, although cells mostly wait,
// and those that share an outage wait for each other.
func TestLife(t *testing.T) {
	shared := harness.StartCluster(t, binary, 1, nodeFlags(t)...)
	down := &outage{cluster: harness.StartCluster(t, binary, 3, nodeFlags(t)...)}
	oldCluster = harness.StartCluster(t, binary, 1, nodeFlags(t)...)
	startPostgres(t)
	cells := table(t)
	for _, c := range cells {
		if c.row.inNode && c.mode == stopped {
			c.outage = down.join()
		}
	}
	var all sync.WaitGroup
	defer all.Wait()
	slots := make(chan struct{}, maxCells)
	for _, c := range cells {
		all.Go(func() {
			cluster := shared
			if c.outage != nil {
				cluster = down.cluster
				defer c.outage.leave()
			} else {
				slots <- struct{}{}
				defer func() { <-slots }()
			}
			t.Run(c.row.name+"/"+c.column.name+"/"+c.mode, func(t *testing.T) { c.run(t, cluster) })
		})
	}
	down.run()
}

// table returns the cells that apply.
func table(t *testing.T) (cells []*cell) {
	for _, r := range rows {
		for _, exceptions := range []map[string]string{r.cannot, r.refuses} {
			for name, text := range exceptions {
				isColumn := slices.ContainsFunc(columns, func(c column) bool { return c.name == name })
				if text == "" || !isColumn && name != running && name != stopped {
					t.Errorf("row %s: the exception %q needs a text, and the name of a column or mode", r.name, name)
				}
			}
		}
		for _, column := range columns {
			for _, mode := range []string{running, stopped} {
				if why := cmp.Or(r.cannot[column.name], r.cannot[mode]); why != "" {
					t.Logf("%s/%s/%s does not apply: %s", r.name, column.name, mode, why)
				} else {
					cells = append(cells, &cell{row: r, column: column, mode: mode})
				}
			}
		}
	}
	return cells
}
