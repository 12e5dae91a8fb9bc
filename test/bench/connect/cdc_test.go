//go:build integration

package connect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/prewarm"
	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
)

// side is one of the workers being compared.
type side struct {
	*connecttest.Process
	name    string
	options map[string]string
	// again means that the side also takes an incremental snapshot. Only Gregor does so without a table for signals.
	again bool
}

// cost is a worker's throughput in rows per second, and its CPU time per row in microseconds.
type cost struct {
	steady.Window
	cpuPerRow float64
}

// The phases of a connector. The incremental snapshot reads the table of the first one.
const first, stream, incremental = 0, 1, 2

// costs has the cost of each phase.
type costs [3]cost

// capture is a database whose changes the sides capture in rounds.
type capture struct {
	*bench
	db     *connecttest.Postgres
	count  int // rows in each phase
	rounds int // so far, including the warm-up
}

// cdc compares PostgresConnector in "gregor connect" with Debezium in Kafka Connect, and with itself in the child
// process of a node.
func (b *bench) cdc() {
	c := &capture{bench: b, db: connecttest.StartPostgres(b), count: scaled(200_000)}
	createTable(c.db, "snapshot", rows(c.count, 1024))
	c.db.Run("CREATE TABLE stream (" + columns + ");\nCREATE PUBLICATION changes FOR TABLE snapshot, stream")
	ours := &side{connecttest.StartGregorConnect(b, *gregor, b.node.Address), "gregor", nil, true}
	onNode := &side{b.node, "node", nil, false}
	// By default, Debezium sends one 16 KB batch at a time, and sleeps for 500 ms whenever its queue is empty. These
	// options give its producer the settings of Gregor's.
	theirs := &side{connecttest.StartKafkaConnect(b, b.node.Address), "debezium", map[string]string{
		"poll.interval.ms": "20", "producer.override.batch.size": "1000000", "producer.override.linger.ms": "10",
		"producer.override.enable.idempotence": "true", "producer.override.max.in.flight.requests.per.connection": "5"}, false}

	warmUp, err := steady.Rule{Min: *minWarmUp, Max: *maxWarmUp, Span: 5 * time.Second}.Warm(func() (steady.Window, error) {
		both := c.round([]*side{theirs})[theirs]
		return steady.Window{Seconds: both[first].Seconds + both[stream].Seconds, Compiling: both[first].Compiling + both[stream].Compiling,
			Rate: 2 / (1/both[first].Rate + 1/both[stream].Rate)}, nil
	})
	b.check(err)
	var results []map[*side]*costs
	for round := range rounds {
		results = append(results, c.round(steady.Order([]*side{ours, theirs, onNode}, round)))
	}
	for i, phase := range []string{first: "snapshot", stream: "stream"} {
		rate, cpu := summarize(results, ours, i)
		theirRate, theirCPU := summarize(results, theirs, i)
		nodeRate, _ := summarize(results, onNode, i)
		what := "PostgreSQL CDC, " + phase
		b.AtLeast(what+": rows/s against Debezium", 2.5, rate.Median/theirRate.Median, "×", pair(rate, theirRate)+" rows/s")
		b.AtMost(what+": CPU time against Debezium", 0.3, cpu.Median/theirCPU.Median, "×", pair(cpu, theirCPU)+" µs per row")
		b.AtLeast(what+": rows/s on a node against gregor connect", 0.9, nodeRate.Median/rate.Median, "×", pair(nodeRate, rate)+" rows/s")
	}
	firstRate, _ := summarize(results, ours, first)
	againRate, _ := summarize(results, ours, incremental)
	b.AtLeast("PostgreSQL CDC, incremental snapshot: rows/s against the first one", 0.5, againRate.Median/firstRate.Median, "×",
		pair(againRate, firstRate)+" rows/s")
	memory := []float64{b.peakMB(ours.PID()), b.peakMB(theirs.PID())}
	b.AtMost("PostgreSQL CDC: peak memory against Debezium", 0.2, memory[0]/memory[1], "×",
		fmt.Sprintf("%.0f MB and %.0f MB; the JVM may grow its heap to 2 GiB", memory[0], memory[1]))
	b.Note(fmt.Sprintf("PostgreSQL CDC: each phase has %d rows. Kafka Connect's warm-up took %s. %s", c.count, targets.WarmUp(warmUp), targets.Legend(rounds)))
}

// summarize returns a side's throughput and CPU time in one phase of all rounds.
func summarize(results []map[*side]*costs, s *side, phase int) (rate, cpu steady.Summary) {
	var rates, cpus []float64
	for _, round := range results {
		rates, cpus = append(rates, round[s][phase].Rate), append(cpus, round[s][phase].cpuPerRow)
	}
	return steady.Summarize(rates), steady.Summarize(cpus)
}

func pair(a, b steady.Summary) string { return targets.Rounds(a) + " and " + targets.Rounds(b) }

// round has a new connector on each side take its snapshots. It then stops the connectors and inserts as many rows again,
// 100 per transaction. Finally, each side streams those rows from the same log.
func (c *capture) round(sides []*side) map[*side]*costs {
	c.rounds++
	name := func(s *side) string { return s.name + strconv.Itoa(c.rounds) }
	result := map[*side]*costs{}
	for _, s := range sides {
		result[s] = new(costs)
		config := map[string]string{
			"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": name(s), "slot.name": name(s),
			"publication.name": "changes", "table.include.list": "public.snapshot,public.stream",
			"database.hostname": "127.0.0.1", "database.port": strconv.Itoa(c.db.Port), "database.user": "postgres", "database.password": "x", "database.dbname": "postgres",
			"key.converter": jsonConverter, "key.converter.schemas.enable": "false", "value.converter": jsonConverter, "value.converter.schemas.enable": "false",
		}
		maps.Copy(config, s.options)
		topic := c.createTopic(name(s) + ".public.snapshot")
		result[s][first] = c.measureSource(s, topic, func() { connecttest.Create(c, s.URL, name(s), config) })
		c.until("the connector did not start streaming", func() bool { return c.streaming(c.db) })
		if s.again {
			result[s][incremental] = c.measureSource(s, topic, func() {
				out, err := exec.Command(*gregor, "connector", "snapshot", name(s), "public.snapshot", "--no-wait", "--connect", s.URL).CombinedOutput()
				if err != nil {
					c.Fatalf("%v: %s", err, out)
				}
			})
		}
		c.stop(c.db, s, name(s))
	}
	c.db.Run(fmt.Sprintf(`DO $$ BEGIN FOR i IN 0..%d BY 100 LOOP
		INSERT INTO stream SELECT * FROM snapshot WHERE id BETWEEN i + 1 AND i + 100 ORDER BY id; COMMIT; END LOOP; END $$`, c.count-1))
	c.db.Run("CHECKPOINT")
	for _, s := range sides {
		result[s][stream] = c.measureSource(s, c.createTopic(name(s)+".public.stream"), func() {
			c.check(connecttest.Call("PUT", s.URL+"/connectors/"+name(s)+"/resume", nil))
		})
		c.stop(c.db, s, name(s))
	}
	for _, s := range sides {
		c.remove(s, name(s))
	}
	c.db.Run("TRUNCATE stream")
	return result
}

// remove deletes a stopped connector with its replication slot and its topics.
func (c *capture) remove(s *side, name string) {
	c.check(connecttest.Call("DELETE", s.URL+"/connectors/"+name, nil))
	c.until("the replication slot is still in use", func() bool {
		_, err := c.db.Query("SELECT pg_drop_replication_slot('" + name + "')")
		return err == nil
	})
	deleted, err := c.admin.DeleteTopics(c.Context(), name+".public.snapshot", name+".public.stream")
	c.check(errors.Join(err, deleted.Error()))
}

// streaming reports whether a connector is reading the log.
func (b *bench) streaming(db *connecttest.Postgres) bool {
	found, err := db.Query("SELECT 1 FROM pg_stat_replication WHERE state IN ('catchup', 'streaming')")
	b.check(err)
	return len(found) > 0
}

func (b *bench) stop(db *connecttest.Postgres, s *side, connector string) {
	b.check(connecttest.Call("PUT", s.URL+"/connectors/"+connector+"/stop", nil))
	b.until("the connector did not stop", func() bool { return !b.streaming(db) })
}

// createTopic creates a topic before its connector does, so that no client waits for its next metadata refresh.
func (b *bench) createTopic(name string) string {
	_, err := b.admin.CreateTopic(b.Context(), 1, 1, nil, name)
	b.check(err)
	return name
}

// measureSource calls start, and waits until the connector has added all rows to a topic. It measures from the
// first batch to the last, which excludes the connector's startup time.
func (c *capture) measureSource(s *side, topic string, start func()) cost {
	count, from := int64(c.count), c.endOffset(topic)
	syscall.Sync() // so that this turn does not pay for the dirty pages of earlier ones
	prewarm.File(c.TempDir()+"/prewarm", float64(count)*2000)
	start()
	var seen int64
	c.until("the connector wrote nothing", func() bool { seen = c.endOffset(topic) - from; return seen > 0 })
	began, cpu, compiled := time.Now(), cputime.Seconds(s.PID()), steady.CompilerSeconds(s.PID())
	if seen >= count {
		c.Fatalf("%s received all rows at once: use a larger -scale", topic)
	}
	// Transaction markers also take up offsets, so the last row may be at a higher offset than count-1.
	c.until("rows are missing", func() bool { return c.endOffset(topic) >= from+count })
	c.readIDs(topic, from+count-1, func(id int) bool { return id == c.count })
	measured, seconds := float64(count-seen), time.Since(began).Seconds()
	result := cost{steady.Window{Seconds: seconds, Rate: measured / seconds, Compiling: max(steady.CompilerSeconds(s.PID())-compiled, 0)},
		(cputime.Seconds(s.PID()) - cpu) / measured * 1e6}
	c.Logf("%s: %.0f rows/s, %.1f µs of CPU time per row; compiling for %.1f of %.1f s", topic, result.Rate, result.cpuPerRow, result.Compiling, seconds)

	next := 1
	c.readIDs(topic, from, func(id int) bool {
		if id != next {
			c.Fatalf("%s has row %d instead of %d", topic, id, next)
		}
		next++
		return id == c.count
	})
	return result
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
