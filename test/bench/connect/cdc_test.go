//go:build integration

package connect

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/connecttest"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/prewarm"
)

// side is one of the workers being compared.
type side struct {
	*connecttest.Process
	name    string
	options map[string]string
}

// cost is a worker's throughput and its CPU time per row, in seconds.
type cost struct{ rowsPerSecond, cpuPerRow float64 }

// cdc compares PostgresConnector in "gregor connect" with Debezium in Kafka Connect, and with itself in the child
// process of a node.
func (b *bench) cdc() {
	db := connecttest.StartPostgres(b)
	ours := side{connecttest.StartGregorConnect(b, *gregor, b.node.Address), "gregor", nil}
	// By default, Debezium sends one 16 KB batch at a time, and sleeps for 500 ms whenever its queue is empty.
	theirs := side{connecttest.StartKafkaConnect(b, b.node.Address), "debezium", map[string]string{
		"poll.interval.ms": "20", "producer.override.batch.size": "1000000", "producer.override.linger.ms": "10"}}
	sides := []side{ours, theirs, {b.node, "node", nil}}
	b.capture(db, sides, "warm", scaled(50_000)) // warms up the JIT compiler
	snapshot, stream := b.capture(db, sides, "orders", scaled(200_000))
	b.compare("snapshot", snapshot[0], snapshot[1])
	b.compare("stream", stream[0], stream[1])
	for i, phase := range [][]cost{snapshot, stream} {
		b.AtLeast("PostgreSQL CDC, "+[]string{"snapshot", "stream"}[i]+": rows/s on a node against gregor connect", 0.9, phase[2].rowsPerSecond/phase[0].rowsPerSecond, "×",
			fmt.Sprintf("%.0f and %.0f rows/s", phase[2].rowsPerSecond, phase[0].rowsPerSecond))
	}
	memory := []float64{b.peakMB(ours.PID()), b.peakMB(theirs.PID())}
	b.AtMost("PostgreSQL CDC: peak memory against Debezium", 0.2, memory[0]/memory[1], "×", fmt.Sprintf("%.0f MB and %.0f MB", memory[0], memory[1]))
}

func (b *bench) compare(phase string, ours, theirs cost) {
	b.AtLeast("PostgreSQL CDC, "+phase+": rows/s against Debezium", 2, ours.rowsPerSecond/theirs.rowsPerSecond, "×",
		fmt.Sprintf("%.0f and %.0f rows/s", ours.rowsPerSecond, theirs.rowsPerSecond))
	b.AtMost("PostgreSQL CDC, "+phase+": CPU time against Debezium", 0.3, ours.cpuPerRow/theirs.cpuPerRow, "×",
		fmt.Sprintf("%.1f and %.1f µs per row", ours.cpuPerRow*1e6, theirs.cpuPerRow*1e6))
}

// capture has each side snapshot a table of count rows. It then stops the connectors and inserts another count rows,
// 100 per transaction. Finally, each side streams those rows from the same log.
func (b *bench) capture(db *connecttest.Postgres, sides []side, table string, count int) (snapshot, stream []cost) {
	createTable(db, table, rows(count, 1024))
	db.Run("CREATE PUBLICATION " + table + " FOR TABLE " + table)
	for _, s := range sides {
		name := s.name + "_" + table
		config := map[string]string{
			"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": name, "slot.name": name,
			"publication.name": table, "table.include.list": "public." + table,
			"database.hostname": "127.0.0.1", "database.port": strconv.Itoa(db.Port), "database.user": "postgres", "database.password": "x", "database.dbname": "postgres",
			"key.converter": jsonConverter, "key.converter.schemas.enable": "false", "value.converter": jsonConverter, "value.converter.schemas.enable": "false",
		}
		for key, value := range s.options {
			config[key] = value
		}
		snapshot = append(snapshot, b.measureSource(s, name+".public."+table, 1, count, func() { connecttest.Create(b, s.URL, table, config) }))
		b.until("the connector did not start streaming", func() bool { return b.streaming(db) })
		b.stop(db, s, table)
	}
	db.Run(fmt.Sprintf(`DO $$ BEGIN FOR i IN 0..%d BY 100 LOOP
		INSERT INTO %s SELECT id + %d, customer, price, ordered, status, note FROM %[2]s WHERE id BETWEEN i + 1 AND i + 100 ORDER BY id; COMMIT; END LOOP; END $$`,
		count-1, table, count))
	db.Run("VACUUM ANALYZE " + table + ";\nCHECKPOINT")
	for _, s := range sides {
		stream = append(stream, b.measureSource(s, s.name+"_"+table+".public."+table, count+1, 2*count, func() {
			b.check(connecttest.Call("PUT", s.URL+"/connectors/"+table+"/resume", nil))
		}))
		b.stop(db, s, table)
	}
	return snapshot, stream
}

// streaming reports whether a connector is reading the log.
func (b *bench) streaming(db *connecttest.Postgres) bool {
	found, err := db.Query("SELECT 1 FROM pg_stat_replication WHERE state IN ('catchup', 'streaming')")
	b.check(err)
	return len(found) > 0
}

func (b *bench) stop(db *connecttest.Postgres, s side, connector string) {
	b.check(connecttest.Call("PUT", s.URL+"/connectors/"+connector+"/stop", nil))
	b.until("the connector did not stop", func() bool { return !b.streaming(db) })
}

// measureSource calls start, and waits until the connector has written the rows with ids first through last. It
// measures from the first batch to the last, which excludes the connector's startup time.
func (b *bench) measureSource(s side, topic string, first, last int, start func()) cost {
	count := int64(last - first + 1)
	prewarm.File(b.TempDir()+"/prewarm", float64(count)*2000)
	from := b.endOffset(topic)
	start()
	seen := from
	b.until("the connector wrote nothing", func() bool { seen = b.endOffset(topic); return seen > from })
	began, cpu := time.Now(), cputime.Seconds(s.PID())
	// Transaction markers also take up offsets, so the last row may be at a higher offset than from+count-1.
	b.until("rows are missing", func() bool { return b.endOffset(topic) >= from+count })
	b.readIDs(topic, from+count-1, func(id int) bool { return id == last })
	measured := float64(count - (seen - from))
	c := cost{measured / time.Since(began).Seconds(), (cputime.Seconds(s.PID()) - cpu) / measured}

	next := first
	b.readIDs(topic, from, func(id int) bool {
		if id != next {
			b.Fatalf("%s has row %d instead of %d", topic, id, next)
		}
		next++
		return id == last
	})
	return c
}

// readIDs passes the id in each committed record's key to done, until done returns true.
func (b *bench) readIDs(topic string, from int64, done func(id int) bool) {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.node.Address), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}))
	b.check(err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	for {
		fetches := client.PollFetches(ctx)
		b.check(fetches.Err())
		for r := range fetches.RecordsAll() {
			id, err := strconv.Atoi(strings.Trim(string(r.Key), `{"id:}`))
			b.check(err)
			if done(id) {
				return
			}
		}
	}
}

// peakMB returns a process's peak resident memory in MB.
func (b *bench) peakMB(pid int) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	b.check(err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib float64
	_, err = fmt.Sscan(rest, &kib)
	b.check(err)
	return kib * 1024 / 1e6
}
