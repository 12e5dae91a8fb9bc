//go:build integration

package icebergsink

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/test/harness"
)

// engine scans and counts the rows of a snapshot.
type engine func(t testing.TB, table icebergtest.Table, snapshot int64) (rows []icebergtest.Row, count any)

func startEngines(t *testing.T) map[string]engine {
	withSQL := func(query func(testing.TB, string, icebergtest.Table, int64) []icebergtest.Row) engine {
		return func(t testing.TB, table icebergtest.Table, snapshot int64) ([]icebergtest.Row, any) {
			return query(t, "_key, text", table, snapshot), query(t, "count(*) AS n", table, snapshot)[0]["n"]
		}
	}
	python := icebergtest.StartPyIceberg(t)
	return map[string]engine{
		"DuckDB":     withSQL(icebergtest.StartDuckDB(t).Select),
		"ClickHouse": withSQL(icebergtest.StartClickHouse(t).Select),
		"Spark":      withSQL(icebergtest.StartSpark(t, nil).Select),
		"PyIceberg": func(t testing.TB, table icebergtest.Table, snapshot int64) ([]icebergtest.Row, any) {
			count := python.Run(t, table, fmt.Sprintf("result = table.scan(snapshot_id=%d).count()", snapshot))
			return python.Scan(t, table, icebergtest.Scan{Snapshot: snapshot, Columns: []string{"_key", "text"}}), count
		},
	}
}

// texts is the model of a table, by key.
type texts map[string]string

// change makes random changes, and calls send for each. An empty text is a deletion.
func (m texts) change(random *rand.Rand, count int, send func(key, text string)) {
	for range count {
		key := fmt.Sprint("k", random.IntN(4000))
		if m[key] = fmt.Sprintf("%x", random.Uint64()); random.IntN(8) == 0 {
			delete(m, key)
		}
		send(key, m[key])
	}
}

// misreaders returns the engines whose scan or count of a snapshot differs from the model.
func (l *lake) misreaders(engines map[string]engine, snapshot int64, want texts) (wrong []string) {
	for name, read := range engines {
		rows, count := read(l, icebergtest.InDirectory(l.dir, "default."+topic), snapshot)
		got := texts{}
		for _, row := range rows {
			got[row["_key"].(string)] = row["text"].(string)
		}
		if !maps.Equal(got, want) || len(rows) != len(want) || count != int64(len(want)) {
			wrong = append(wrong, name)
			l.Logf("%s scans %d rows with %d keys, and counts %v; the model has %d", name, len(rows), len(got), count, len(want))
		}
	}
	return wrong
}

// keepBusy makes commits that overlap merges, and then has all engines read each new snapshot.
func (l *lake) keepBusy(engines map[string]engine, model texts, changes []int) {
	k, random, models := l.start(), rand.New(rand.NewPCG(3, 4)), map[int64]texts{}
	note := func() { models[k.table(topic).ledger.Snapshot] = maps.Clone(model) }
	for _, count := range changes {
		model.change(random, count, func(key, text string) {
			r := l.produce([]byte(key), nil)
			r.KeySchema = &connect.Schema{Type: connect.TypeBytes}
			if text != "" {
				r.Value = object{"text": text}
			}
		})
		ok(k.catchUp())
		note()
		must(k.tend())
		note()
	}
	for snapshot, want := range models {
		if wrong := l.misreaders(engines, snapshot, want); len(wrong) > 0 {
			l.Errorf("%v misread the snapshot %+v", wrong, l.load().Snapshot(snapshot).Summary)
		}
	}
	if l.Logf("%d engines have read %d snapshots", len(engines), len(models)); len(models) == len(changes) {
		l.Error("no snapshot is a merge")
	}
	k.wantNoWarning()
}

// writeWithRelease has version 0.7 make some commits. It does not merge, which could by chance leave no shared delete file.
func (l *lake) writeWithRelease(t *testing.T, model texts) {
	root := must(filepath.Abs("../../../.."))
	build := exec.Command(filepath.Join(root, "scripts/build-commit"), "cd70dee1")
	build.Stderr = os.Stderr
	built, binary := strings.TrimSpace(string(must(build.Output()))), filepath.Join(t.TempDir(), "gregor")
	ok(os.Symlink(filepath.Join(root, built), binary))
	c := harness.NewCluster(t, binary)
	node := c.Add("--set=connector.files.dir=" + l.dir)
	node.Start()
	defer node.Stop()
	c.Env = []string{"GREGOR_CONNECT=http://" + node.HTTP + "/connect"}
	c.Run("gregor topic create %s -p 1", topic)
	c.Run("gregor connector create name=lake topics=%s connector.class=IcebergSink iceberg.catalog.warehouse=%s %s=1000 %s=true %s=false",
		topic, l.dir, intervalOption, upsertOption, maintenanceOption)
	client := must(kgo.NewClient(kgo.SeedBrokers(node.Address), kgo.DefaultProduceTopic(topic)))
	defer client.Close()
	random, reader := rand.New(rand.NewPCG(1, 2)), l.start()
	for _, count := range []int{4000, 300, 300, 300, 300, 300} {
		var records []*kgo.Record
		model.change(random, count, func(key, text string) {
			l.produce(nil, nil) // takes the record's offset
			records = append(records, &kgo.Record{Key: []byte(key)})
			if text != "" {
				records[len(records)-1].Value = fmt.Appendf(nil, `{"text": %q}`, text)
			}
		})
		ok(client.ProduceSync(t.Context(), records...).FirstErr())
		harness.Eventually(t, "the release commits", func() bool { return reader.open() == nil && reader.next == len(l.log) })
	}
}

func TestSparkAndThreeOtherEnginesReadEachSnapshot(t *testing.T) {
	engines := startEngines(t)
	layouts := map[string]string{"split": writePrefix + fileSizeProperty + "=65536", "partitioned": partitionByOption + "=bucket(text,2)"}
	for name, layout := range layouts {
		t.Run(name, func(t *testing.T) {
			newUpserts(t, layout).keepBusy(engines, texts{}, append([]int{6000}, slices.Repeat([]int{400, 30}, 7)...))
		})
	}
	t.Run("converted", func(t *testing.T) {
		l, model := newUpserts(t), texts{}
		l.writeWithRelease(t, model)
		if wrong := l.misreaders(engines, l.load().Current.ID, model); !slices.Equal(wrong, []string{"ClickHouse"}) {
			t.Errorf("before the conversion, %v misread the table; want ClickHouse alone", wrong)
		}
		k := l.start()
		for range 2 { // begins the first merge, and commits it
			must(k.tend())
		}
		k.stop()
		if wrong := l.misreaders(engines, l.load().Current.ID, model); len(wrong) > 0 {
			t.Errorf("%v misread the converted table", wrong)
		}
		l.keepBusy(engines, model, []int{300, 300, 300, 300})
	})
}

func TestSparkBackfillsATableInANestedNamespace(t *testing.T) {
	servers := icebergtest.StartServers(t)
	l, spark := newUpserts(t).inCatalog(servers), icebergtest.StartSpark(t, servers)
	l.set(tablesOption + "=shop.raw.orders")
	l.send(1, "old")
	k := l.start()
	ok(k.catchUp())
	spark.SQL(t, "INSERT INTO shop.raw.orders (id, text) VALUES (100, 'backfilled'), (101, 'backfilled'), (102, 'backfilled')")
	l.send(100, "new")
	l.send(101, "")
	err := k.catchUp()
	wantError(t, err, "3 rows without a _key")
	spark.SQL(t, regexp.MustCompile(`UPDATE [^"]*`).FindString(err.Error()))
	k = k.restart()
	ok(k.catchUp())
	k.wantNoWarning()
	got := fmt.Sprint(spark.SQL(t, "SELECT id || text AS r FROM shop.raw.orders ORDER BY id"))
	if got != "[map[r:1old] map[r:100new] map[r:102backfilled]]" {
		t.Errorf("the table has %s", got)
	}

	ok(l.load().Storage.Delete(t.Context(), l.filesOf(l.load(), iceberg.Data)[0].Path))
	l.send(1, "new")
	wantError(t, l.start().catchUp(), "a file is missing") // the store's own 404 is no outage
}
