package worker_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/testkit/laketest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	batch "github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestTableStopsAtRecreatedTopic(t *testing.T) {
	l := newLake(t).begin()
	l.recreate()
	l.write("t", "defg")
	l.remedy("created again", accept)
	l.has("default.t", "abcdefg")
	l.whileStopped(func() {
		l.recreate()
		l.write("t", "h")
	})
	l.has(l.remedy("created again", rebuild), "h") // the first token does not fit
	l.has("default.t", "abcdefg")
}

func TestTablesStopTogetherAndOthersCommit(t *testing.T) {
	l := newLake(t)
	await := l.hold()
	l.create("u", 1)
	l.write("t", "a")
	l.write("u", "a")
	l.set("topics", "t,u")
	await(2)
	l.recreate()
	l.shows("default.t has stopped")
	l.has("default.u", "a")
	l.must(nil, os.RemoveAll(l.config[warehouseOption]+"/default/u"))
	l.restart()
	l.remedy("2 tables have stopped", accept)
	await(1)
	l.isCalm()
}

// TestTableStopsAtRestoredCluster takes a node back to an older disk. Its ids stay the same.
func TestTableStopsAtRestoredCluster(t *testing.T) {
	for name, later := range map[string]string{"shorter": "f", "longer": "fgh", "marker": "f"} {
		t.Run(name, func(t *testing.T) {
			disk := t.TempDir()
			l := newLake(t, gregortest.OnDisk(disk)).begin()
			l.stop()
			l.node.Stop()
			restore := l.save(disk)
			l.node.Restart()
			l.testWorker = l.addWorker("")
			l.write("t", "de")
			l.has("default.t", "abcde")
			l.stop()
			l.node.Stop()
			restore()
			l.node.Restart()
			if name == "marker" { // it takes the offset of the table's last record
				l.transact(later, kgo.TryCommit)
			} else {
				l.write("t", later)
			}
			l.testWorker = l.addWorker("")
			l.shows("cut back or restored")
			l.remedy("partition 0 from offset 3", accept)
			l.has("default.t", "abcde"+later)
		})
	}
}

func TestTableStopsIfItsLogIsCutWhileItReads(t *testing.T) {
	disk := t.TempDir()
	l := newLake(t, gregortest.OnDisk(disk))
	l.stop()
	l.testWorker = l.addWorker("", func(o *worker.Options) { // it keeps its task while the node restarts
		o.HeartbeatInterval, o.SessionTimeout = 2*time.Minute, 5*time.Minute
	})
	l.begin()
	l.node.Stop()
	restore := l.save(disk)
	l.node.Restart()
	l.write("t", "de")
	l.committed(5)
	l.node.Stop()
	restore()
	l.node.Restart()
	l.awaitEmptyGroup()
	l.stop() // its own topics have gone back too
	l.write("t", "fgh")
	l.resetGroup(3)
	l.testWorker = l.addWorker("")
	l.remedy("partition 0 from offset 3", accept)
	l.has("default.t", "abcdefgh")
}

func TestTableStopsWithoutItsFiles(t *testing.T) {
	l := newLake(t).begin()
	dir := l.config[warehouseOption] + "/default"
	restore := l.save(dir)
	l.whileStopped(func() { l.must(nil, os.RemoveAll(dir)) })
	l.write("t", "d")
	l.shows("another catalog or warehouse, or its storage is out of reach")
	restore()
	l.restart()
	l.committed(4)
	l.whileStopped(restore)
	l.remedy("has gone back from commit", accept)
	l.has("default.t", "abcd")
	l.shows(`"rows":4`)
	l.must(nil, os.RemoveAll(dir)) // while the task runs
	l.write("t", "e")
	l.remedy("it was dropped", accept)
	l.has("default.t", "abcde")
	l.whileStopped(restore)
	l.has(l.remedy("another table has taken its name", rebuild), "abcde")
}

func TestTableThatIsEmptyAgainGetsAllRecords(t *testing.T) {
	l := newLake(t).begin()
	l.whileStopped(func() {
		later, _ := filepath.Glob(l.config[warehouseOption] + "/default/t/metadata/v[2-9].metadata.json")
		for _, version := range later {
			l.must(nil, os.Remove(version))
		}
	})
	l.remedy("to commit 0", accept)
	l.write("t", "d")
	l.has("default.t", "abcd")
}

func TestTableIsNotBegunWhileItsGroupHasOffsets(t *testing.T) {
	l := newLake(t)
	l.write("t", "abc")
	l.resetGroup(2)
	l.set()
	l.has(l.remedy("offsets of which the table knows nothing", rebuild), "abc")
}

func TestTableRefusesSecondConnector(t *testing.T) {
	l := newLake(t).begin()
	l.until("PUT", "/connectors/second/config", l.body(), "201")
	l.until("GET", "/connectors/second/status", "", `belongs to connector \"sink\"`)
	_, status := l.call("GET", "/connectors/second/status", "")
	_, token := laketest.Remedy(status, accept)
	l.until("PATCH", "/connectors/second/config", `{"iceberg.accept":"`+token+`"}`, "200")
	l.until("GET", "/connectors/second/offsets", "", `"kafka_offset":3`)
	l.write("t", "d")
	l.shows(`belongs to connector \"second\"`)
	l.has("default.t", "abcd")
}

// TestTableMovesToAnotherCluster stands for a rehearsal, a restore from a bucket, and a promoted link.
func TestTableMovesToAnotherCluster(t *testing.T) {
	old := newLake(t).begin()
	old.stop()
	l := startLake(t)
	reader, writer := old.client(kgo.ConsumeTopics("t")), l.client()
	for range 3 {
		r := reader.PollRecords(t.Context(), 1).Records()[0]
		l.must(writer.ProduceSync(t.Context(), &kgo.Record{Key: r.Key, Value: r.Value, Timestamp: r.Timestamp}).First())
	}
	l.write("t", "d")
	l.set(warehouseOption, old.config[warehouseOption])
	l.remedy("in the other cluster", accept)
	l.has("default.t", "abcd")
}

func (l *lake) erase(key string) {
	l.must(admin.New(l.client(), time.Minute).Erase(l.t.Context(), "t", []byte(key), func(wire.Erased) {}))
}

func TestTableContinuesWithoutItsLastRecord(t *testing.T) {
	l := newLake(t).begin()
	l.whileStopped(func() { l.erase("c") })
	l.write("t", "d")
	l.has("default.t", "abcd")
	l.shows(`"tombstones":1`)
	l.isCalm()
}

func newLakeOfUpserts(t *testing.T) *lake {
	l := newLake(t)
	l.config["iceberg.tables.upsert-mode-enabled"] = "true"
	return l
}

func TestTableOfUpsertsFollowsTombstonesAndErasures(t *testing.T) {
	l := newLakeOfUpserts(t)
	l.must(l.cluster.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "t"))
	l.begin()
	tombstone := func(key string) *kgo.Record { return &kgo.Record{Key: []byte(key)} }
	l.must(nil, l.client().ProduceSync(t.Context(), tombstone("a"), tombstone("z"), kgo.KeyStringRecord("b", `{"v":"B"}`)).FirstErr())
	l.has("default.t", "Bc")
	l.whileStopped(func() { // the table's last record goes, and one that it has yet to read
		l.write("t", "ba")
		l.erase("b")
	})
	l.has("default.t", "ac")
	l.erase("c")
	l.has("default.t", "a")
	l.isCalm()
}

func TestTableOfAViewInPlainJSONHasUpserts(t *testing.T) {
	l := newLake(t)
	row := func(name, field string) *connect.Schema {
		fields := []connect.Field{{Name: field, Schema: &connect.Schema{Type: connect.TypeString}}}
		return &connect.Schema{Type: connect.TypeStruct, Name: name, Fields: fields}
	}
	types := convert.Types{Key: row(wire.QueryKeyType, "k"), Value: row(wire.QueryValueType, "v")}
	for _, value := range []string{`{"v":"a"}`, `{"v":"b"}`} {
		r := kgo.KeyStringRecord(`{"k":"x"}`, value)
		header := new(convert.TypeWriter).Header(&connect.Record{Key: true, Value: true}, types, r.Key, r.Value)
		r.Headers = []kgo.RecordHeader{{Key: batch.TypesHeader, Value: header}}
		l.must(l.client().ProduceSync(t.Context(), r).First())
	}
	l.set()
	l.committed(2)
	l.has("default.t", "b")
	l.isCalm()
}

func TestTableOfUpsertsStopsAtMorePartitions(t *testing.T) {
	l := newLakeOfUpserts(t)
	l.begin()
	l.must(l.cluster.UpdatePartitions(t.Context(), 2, "t"))
	l.remedy("from 1 to 2 partitions", accept)
	l.write("t", "aabcde") // the same token covers the keys that move
	l.has("default.t", "abcde")
}

func TestTableOfUpsertsStopsIfTombstonesMayBeGone(t *testing.T) {
	l := newLakeOfUpserts(t)
	leaveHole := func(retention, then string) {
		configs := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}, {Name: "delete.retention.ms", Value: &retention}}
		l.must(l.cluster.AlterTopicConfigs(t.Context(), configs, "t"))
		l.transact("x", kgo.TryAbort)
		l.write("t", then)
	}
	leaveHole("1", "a") // a new table needs no old tombstone
	l.set()
	l.has("default.t", "a")
	l.whileStopped(func() { leaveHole("3600000", "b") })
	l.has("default.t", "ab")
	l.whileStopped(func() { leaveHole("1", "c") })
	l.remedy("delete.retention.ms", accept)
	l.has("default.t", "abc")
}
