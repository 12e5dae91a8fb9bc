//go:build integration

package connect

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/harness"
)

const orderKeySchema = `{"type": "record", "name": "Key", "fields": [{"name": "id", "type": "long"}]}`

// upsertLoad is a backlog with a record for each key, and then random updates.
type upsertLoad struct {
	*bench
	keys, records int
	worker        *connecttest.Process
	warehouse     string
}

// upserts measures IcebergSink with a table in a directory. The updates replace 36% of the first rows, so their files are rewritten.
func (b *bench) upserts() {
	l := &upsertLoad{bench: b, keys: scaled(10e6), records: scaled(10e6) + scaled(4.5e6), warehouse: b.TempDir()}
	l.produce()
	l.worker = connecttest.StartGregorConnect(b, *gregor, b.node.Address)

	began := l.create("upserts")
	filled, fillingMB := l.await("upserts", began, l.keys), b.peakMB(l.worker.PID())
	if int(filled.rows) == l.records {
		b.Note("Upserts: the backlog was too short to tell the updates from the first rows. Raise `-scale`.")
		filled = began
	}
	updated := l.await("upserts", filled, l.records)
	merges, table := l.mergesSince(filled.time), l.finish("upserts", l.keys)
	b.AtLeast(fmt.Sprintf("Upserts: random updates of %d keys", l.keys), 20_000, updated.rateSince(filled), "rows/s",
		fmt.Sprintf("%.1f µs of CPU time per row, with %d merges", updated.costSince(filled), merges))
	b.AtMost("Upserts: peak memory", 300, b.peakMB(l.worker.PID()), "MB",
		fmt.Sprintf("%.0f MB before the updates; on disk, the table has %d MB, and its index %d",
			fillingMB, table.Bytes/1e6, table.IndexBytes/1e6))
	if filled != began {
		b.Note(fmt.Sprintf("Upserts: %.0f new keys per second, with %.1f µs each.", filled.rateSince(began), filled.costSince(began)))
	}

	l.compareScans()

	began = l.create("appends")
	appended := l.await("appends", began, l.records)
	l.finish("appends", l.records)
	b.Note(fmt.Sprintf("Appends of the same records: %.0f per second, with %.1f µs each.",
		appended.rateSince(began), appended.costSince(began)))
}

func (p progress) rateSince(from progress) float64 {
	return (p.rows - from.rows) / p.time.Sub(from.time).Seconds()
}

func (p progress) costSince(from progress) float64 {
	return (p.cpu - from.cpu) / (p.rows - from.rows) * 1e6
}

// register returns the bytes with which the keys or values of a schema begin.
func (l *upsertLoad) register(part, text string) []byte {
	var schema struct{ ID uint32 }
	url := l.registryURL() + "/subjects/" + lakeTopic + "-" + part + "/versions"
	l.check(workertest.Call("POST", url, map[string]string{"schema": text}, &schema))
	return binary.BigEndian.AppendUint32([]byte{0}, schema.ID)
}

func (l *upsertLoad) produce() {
	_, err := l.admin.CreateTopic(l.Context(), 1, 1, nil, lakeTopic)
	l.check(err)
	keyStart, valueStart := l.register("key", orderKeySchema), l.register("value", lakeSchema)
	client, err := kgo.NewClient(kgo.SeedBrokers(l.node.Address), kgo.MaxBufferedRecords(100_000),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	l.check(err)
	defer client.Close()
	random := rand.New(rand.NewPCG(1, 2))
	var failure kgo.FirstErrPromise
	for offset := range int64(l.records) {
		id := offset
		if offset >= int64(l.keys) {
			id = random.Int64N(int64(l.keys))
		}
		key := binary.AppendVarint(append(make([]byte, 0, 16), keyStart...), id)
		value := binary.AppendVarint(append(make([]byte, 0, 64), valueStart...), id)
		value = binary.AppendVarint(value, random.Int64N(100_000))
		value = binary.BigEndian.AppendUint32(binary.AppendVarint(value, 4), random.Uint32N(100_000))
		value = binary.AppendVarint(value, 1.7e12+offset*1000)
		value = append(binary.AppendVarint(value, 4), []string{"open", "paid", "sent"}[random.IntN(3)]...)
		value = fmt.Appendf(binary.AppendVarint(value, 16), "%016x", random.Uint64())
		client.Produce(l.Context(), &kgo.Record{Topic: lakeTopic, Key: key, Value: value}, failure.Promise())
	}
	l.check(failure.Err())
}

func (l *upsertLoad) at(offset int64) progress {
	return progress{time: time.Now(), cpu: cputime.Seconds(l.worker.PID()), rows: float64(offset)}
}

func (l *upsertLoad) create(name string) progress {
	began := l.at(0)
	connecttest.Create(l, l.worker.URL, name, map[string]string{
		"connector.class": "IcebergSink", "topics": lakeTopic, "iceberg.tables": "bench." + name, iceberg.WarehouseOption: l.warehouse,
		"iceberg.tables.upsert-mode-enabled": fmt.Sprint(name == "upserts"), "iceberg.control.commit.interval-ms": "5000",
		"value.converter": avroConverter, "value.converter.schema.registry.url": l.registryURL(),
	})
	return began
}

// await returns the first commit that reaches an offset.
func (l *upsertLoad) await(name string, last progress, offset int) progress {
	for int(last.rows) < offset {
		var next int64
		l.check(harness.AwaitEvery(l.Context(), 100*time.Millisecond, harness.Patience, func() error {
			committed, err := l.admin.FetchOffsets(l.Context(), "connect-"+name)
			if next = committed[lakeTopic][0].At; err == nil && next <= int64(last.rows) {
				return fmt.Errorf("the connector %s stays at offset %d", name, next)
			}
			return err
		}))
		now := l.at(next)
		l.Logf("%s: offset %d, %.0f rows/s, %.1f µs each, peak %.0f MB", name, next, now.rateSince(last), now.costSince(last),
			l.peakMB(l.worker.PID()))
		last = now
	}
	return last
}

func (l *upsertLoad) load() *iceberg.Table {
	catalog, err := iceberg.Connect(l.Context(), host.Host{Files: kit.Files{Dir: "/"}}, connect.Config{iceberg.WarehouseOption: l.warehouse})
	l.check(err)
	defer catalog.Close()
	table, err := catalog.Load(l.Context(), iceberg.Name{Namespace: "bench", Table: "upserts"})
	l.check(err)
	return table
}

// compareScans has engines read the table's last snapshot, and the one before its first update.
func (l *upsertLoad) compareScans() {
	loaded, table := l.load(), icebergtest.InDirectory(l.warehouse, "bench.upserts")
	firstUpdate := slices.IndexFunc(loaded.Snapshots, func(s *iceberg.Snapshot) bool { return s.Summary["operation"] == "overwrite" })
	if firstUpdate < 1 {
		l.Note("Upserts: no snapshot has deletes, so no scan was timed. Raise `-scale`.")
		return
	}
	clean, last := loaded.Snapshots[firstUpdate-1], loaded.Current
	cleanRows, err := strconv.Atoi(clean.Summary["total-records"])
	l.check(err)
	compare := func(engine string, scan func(snapshot int64)) {
		fastest := map[int64]float64{clean.ID: math.Inf(1), last.ID: math.Inf(1)}
		for _, snapshot := range slices.Repeat([]int64{clean.ID, last.ID}, 3) {
			began := time.Now()
			scan(snapshot)
			fastest[snapshot] = min(fastest[snapshot], time.Since(began).Seconds())
		}
		withoutDeletes := fastest[clean.ID] * float64(l.keys) / float64(cleanRows)
		l.AtMost("Upserts: a scan in "+engine+", against a table without deletes", 2, fastest[last.ID]/withoutDeletes, "times",
			fmt.Sprintf("%.2f s for %s data files, and %s deletes in %s files", fastest[last.ID], last.Summary["total-data-files"],
				last.Summary["total-position-deletes"], last.Summary["total-delete-files"]))
	}
	python, duckDB, clickHouse := icebergtest.StartPyIceberg(l), icebergtest.StartDuckDB(l), icebergtest.StartClickHouse(l)
	compare("PyIceberg", func(id int64) { python.Run(l, table, fmt.Sprintf("table.scan(snapshot_id=%d).to_arrow()", id)) })
	compare("DuckDB", func(id int64) { duckDB.Select(l, "max(COLUMNS(*))::TEXT", table, id) })
	compare("ClickHouse", func(id int64) { clickHouse.Select(l, "* APPLY max APPLY toString", table, id) })
}

func (l *upsertLoad) mergesSince(start time.Time) (merges int) {
	for _, s := range l.load().Snapshots {
		if s.Summary["operation"] == "replace" && s.Time.After(start) {
			merges++
		}
	}
	return merges
}

// finish checks the number of a table's rows, and deletes its connector.
func (l *upsertLoad) finish(name string, rows int) host.TableStatus {
	url := l.worker.URL + "/connectors/" + name
	var task struct{ Tables []host.TableStatus }
	l.until(fmt.Sprintf("the table %s does not have %d rows", name, rows), func() bool {
		l.check(workertest.Call("GET", url+"/tasks/0/status", nil, &task))
		return len(task.Tables) == 1 && task.Tables[0].Rows == int64(rows)
	})
	l.check(connecttest.Call("DELETE", url, nil))
	return task.Tables[0]
}
