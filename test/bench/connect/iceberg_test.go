//go:build integration

package connect

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/harness"
)

var rowBytes = flag.Int("row-bytes", 1024, "size of the rows of the load iceberg; at least 100")

const (
	lakeTopic  = "orders"
	lakeSchema = `{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}, {"name": "customer", "type": "int"},
		{"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 2}},
		{"name": "ordered", "type": {"type": "long", "logicalType": "timestamp-millis"}},
		{"name": "status", "type": "string"}, {"name": "note", "type": "string"}]}`
	measuredCommits = 2
	comparedRows    = 1000
)

// lake is a backlog that sinks copy into tables of one catalog.
type lake struct {
	*bench
	servers  *icebergtest.Servers
	catalog  iceberg.Catalog
	count    int
	interval time.Duration // between commits
}

// progress is the state of a copy at a commit.
type progress struct {
	time             time.Time
	cpu, rows, bytes float64
}

type copyCost struct{ rate, cpuPerRow, bytesPerRow, peakMB float64 }

// iceberg compares IcebergSink with Apache's sink in Kafka Connect.
func (b *bench) iceberg() {
	l := &lake{bench: b, servers: icebergtest.StartServers(b), count: scaled(6e9 / (*rowBytes + 150))}
	l.interval = max(time.Duration(min(*scale, 1)*float64(10*time.Second)), time.Second)
	var err error
	l.catalog, err = iceberg.Connect(b.Context(), host.Host{}, l.servers.Config())
	b.check(err)
	defer l.catalog.Close()
	l.produce()

	java := connecttest.StartKafkaConnect(b, b.node.Address, "plugin.path="+b.assembleApachesSink())
	apache := map[string]string{"connector.class": "org.apache.iceberg.connect.IcebergSinkConnector", "value.converter": "RowConverter"}
	l.copy(java, "warm_up", apache)
	theirs := l.copy(java, "apache", apache)
	apache["tasks.max"] = "2"
	twoTasks := l.copy(java, "apache_two_tasks", apache)
	java.Kill()
	ours := l.copy(connecttest.StartGregorConnect(b, *gregor, b.node.Address), "gregor", map[string]string{
		"connector.class": "IcebergSink", "value.converter": avroConverter, "value.converter.schema.registry.url": b.registryURL()})
	l.compare("gregor", "apache")

	const what, details = "Iceberg sink: %s against Apache's with one task", "%.[1]*[2]f and %.[1]*[3]f %[5]s; with two tasks, %.[1]*[4]f"
	b.AtLeast(fmt.Sprintf(what, "rows/s"), 1.5, ours.rate/theirs.rate, "×",
		fmt.Sprintf(details, 0, ours.rate, theirs.rate, twoTasks.rate, "rows/s"))
	b.AtMost(fmt.Sprintf(what, "CPU time"), 0.5, ours.cpuPerRow/theirs.cpuPerRow, "×",
		fmt.Sprintf(details, 1, ours.cpuPerRow, theirs.cpuPerRow, twoTasks.cpuPerRow, "µs per row"))
	b.AtMost(fmt.Sprintf(what, "peak memory"), 0.25, ours.peakMB/theirs.peakMB, "×",
		fmt.Sprintf(details, 0, ours.peakMB, theirs.peakMB, twoTasks.peakMB, "MB"))
	b.Note(fmt.Sprintf("Iceberg sink: %d rows of %d bytes, and a commit every %v. A stored row takes %.1f bytes, and Apache's %.1f.",
		l.count, *rowBytes, l.interval, ours.bytesPerRow, theirs.bytesPerRow))
}

// produce fills two partitions with rows like those of the other loads. Their notes repeat, but not within a compressor's reach.
func (l *lake) produce() {
	for topic, partitions := range map[string]int32{lakeTopic: 2, "control-iceberg": 1} {
		_, err := l.admin.CreateTopic(l.Context(), partitions, 1, nil, topic)
		l.check(err)
	}
	var schema struct{ ID uint32 }
	l.check(workertest.Call("POST", l.registryURL()+"/subjects/"+lakeTopic+"-value/versions",
		map[string]string{"schema": lakeSchema}, &schema))
	client, err := kgo.NewClient(kgo.SeedBrokers(l.node.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	l.check(err)
	defer client.Close()
	lines, random := slices.Collect(bytes.Lines(rows(min(l.count, 1e8 / *rowBytes), *rowBytes))), rand.New(rand.NewPCG(1, 2))
	var failure kgo.FirstErrPromise
	for id := range l.count {
		value := binary.BigEndian.AppendUint32(make([]byte, 1, *rowBytes), schema.ID)
		value = binary.AppendVarint(value, int64(id))
		value = binary.AppendVarint(value, random.Int64N(100_000))
		value = binary.BigEndian.AppendUint32(binary.AppendVarint(value, 4), random.Uint32N(100_000))
		value = binary.AppendVarint(value, 1.7e12+int64(id)*1000)
		for _, text := range bytes.SplitN(lines[id%len(lines)], []byte("\t"), 6)[4:] {
			value = append(binary.AppendVarint(value, int64(len(text))), text...)
		}
		client.Produce(l.Context(), &kgo.Record{Topic: lakeTopic, Partition: int32(id / comparedRows % 2), Value: value}, failure.Promise())
	}
	l.check(failure.Err())
}

// assembleApachesSink returns a plugin.path with the sink and RowConverter.
func (b *bench) assembleApachesSink() string {
	plugins, classes := b.TempDir(), b.TempDir()
	sink, services := filepath.Join(plugins, "iceberg"), filepath.Join(classes, "META-INF", "services")
	if err := os.CopyFS(sink, os.DirFS(os.Getenv("GREGOR_ICEBERG_SINK_JARS"))); err != nil {
		b.Fatalf("Apache's sink is not installed; use make bench-connect: %v", err)
	}
	b.check(os.MkdirAll(services, 0o700))
	b.check(os.WriteFile(filepath.Join(services, "org.apache.kafka.connect.storage.Converter"), []byte("RowConverter\n"), 0o600))
	for _, command := range [][]string{
		{"javac", "-proc:none", "-cp", sink + "/*:" + os.Getenv("GREGOR_CONNECT_JARS") + "/*", "-d", classes, "testdata/RowConverter.java"},
		{"jar", "-cf", filepath.Join(sink, "converter.jar"), "-C", classes, "."},
	} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			b.Fatalf("%s: %v\n%s", command[0], err, out)
		}
	}
	b.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	return plugins
}

// copy measures a sink from its first commit on. The commit that ends the backlog does not count, since the sink was idle before it.
func (l *lake) copy(worker *connecttest.Process, name string, options map[string]string) copyCost {
	config := map[string]string{"topics": lakeTopic, "iceberg.tables": "bench." + name, "iceberg.tables.auto-create-enabled": "true",
		"iceberg.control.commit.interval-ms":                         fmt.Sprint(l.interval.Milliseconds()),
		"iceberg.tables.write-props.write.parquet.compression-codec": "zstd"}
	maps.Copy(config, l.servers.Config())
	maps.Copy(config, options)
	from := progress{time: time.Now(), cpu: cputime.Seconds(worker.PID())}
	connecttest.Create(l, worker.URL, name, config)
	to := from
	var commits []progress
	for len(commits) <= measuredCommits {
		to = l.awaitCommit(worker, name, to)
		l.Logf("%s: %.0f rows after %.1f s and %.1f s of CPU time", name, to.rows, to.time.Sub(from.time).Seconds(), to.cpu-from.cpu)
		if to.rows >= float64(l.count) {
			break
		}
		commits = append(commits, to)
	}
	l.check(connecttest.Call("DELETE", worker.URL+"/connectors/"+name, nil))
	if len(commits) > 1 {
		from, to = commits[0], commits[len(commits)-1]
	} else {
		l.Note("Iceberg sink: the backlog was too short for `" + name + "`, whose figures include its start and idle time. Raise `-scale`.")
	}
	copied := to.rows - from.rows
	return copyCost{copied / to.time.Sub(from.time).Seconds(), (to.cpu - from.cpu) / copied * 1e6,
		to.bytes / to.rows, l.peakMB(worker.PID())}
}

// awaitCommit waits until a table has more rows than before.
func (l *lake) awaitCommit(worker *connecttest.Process, name string, before progress) (now progress) {
	if isFirst := before.rows == 0; !isFirst { // the first commit can come early
		time.Sleep(l.interval * 3 / 4) // each look takes CPU time from the sinks
	}
	l.check(harness.AwaitEvery(l.Context(), 200*time.Millisecond, harness.Patience, func() error {
		table, err := l.catalog.Load(l.Context(), iceberg.Name{Namespace: "bench", Table: name})
		if err != nil {
			return err
		}
		if table.Current != nil {
			totals := connect.Config(table.Current.Summary)
			now = progress{time.Now(), cputime.Seconds(worker.PID()),
				float64(totals.Int("total-records")), float64(totals.Int("total-files-size"))}
		}
		if now.rows <= before.rows {
			return fmt.Errorf("the table %s stays at %.0f rows", name, now.rows)
		}
		return nil
	}))
	return now
}

// compare has PyIceberg read the first rows of two tables.
func (l *lake) compare(names ...string) {
	python := icebergtest.StartPyIceberg(l)
	scan := icebergtest.Scan{Filter: fmt.Sprint("id < ", comparedRows), Columns: strings.Fields("id customer price ordered status note")}
	var found [2][]string
	for i, name := range names {
		for _, row := range python.Scan(l, l.servers.Table("bench."+name), scan) {
			found[i] = append(found[i], fmt.Sprint(row))
		}
		slices.Sort(found[i])
	}
	if len(found[0]) != comparedRows || !slices.Equal(found[0], found[1]) {
		l.Fatalf("the tables differ, with %d and %d rows:\n%.2000s\n%.2000s",
			len(found[0]), len(found[1]), fmt.Sprint(found[0]), fmt.Sprint(found[1]))
	}
}
