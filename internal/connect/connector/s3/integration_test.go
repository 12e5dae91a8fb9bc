//go:build integration

package s3_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/connector/s3"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
)

// The tests run in parallel, because each of them starts its own store and has to wait for it: a new store takes 17
// seconds to accept its second file.

// bucket is a bucket on a real S3-compatible server.
type bucket struct {
	t      testing.TB
	port   int
	client *minio.Client
}

func startStore(t testing.TB) *bucket {
	t.Helper()
	port := connecttest.StartS3(t, "key", "secret-secret")
	client, err := minio.New(fmt.Sprintf("127.0.0.1:%d", port), &minio.Options{Creds: credentials.NewStaticV4("key", "secret-secret", ""), Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	connecttest.Eventually(t, func() bool { return client.MakeBucket(t.Context(), "files", minio.MakeBucketOptions{}) == nil }, "the store did not start")
	return &bucket{t, port, client}
}

// config returns the configuration of a connector.
func (b *bucket) config(more map[string]string) map[string]string {
	config := map[string]string{
		"connector.class": "io.confluent.connect.s3.S3SinkConnector", "topics": "orders", "store.url": fmt.Sprintf("http://127.0.0.1:%d", b.port), "s3.region": "us-east-1",
		"s3.bucket.name": "files", "aws.access.key.id": "key", "aws.secret.access.key": "secret-secret", "flush.size": "100",
		"format.class": "io.confluent.connect.s3.format.parquet.ParquetFormat", "s3.part.retries": "0",
	}
	for key, value := range more {
		config[key] = value
	}
	return config
}

// files returns the content of all files by name.
func (b *bucket) files() map[string][]byte {
	b.t.Helper()
	files := map[string][]byte{}
	for found := range b.client.ListObjects(b.t.Context(), "files", minio.ListObjectsOptions{Recursive: true}) {
		if found.Err != nil {
			b.t.Fatal(found.Err)
		}
		object, err := b.client.GetObject(b.t.Context(), "files", found.Key, minio.GetObjectOptions{})
		if err != nil {
			b.t.Fatal(err)
		}
		if files[found.Key], err = io.ReadAll(object); err != nil {
			b.t.Fatal(err)
		}
	}
	return files
}

// produce writes the records with numbers in [from, to) to partition 0 of the orders topic. The argument named "wider"
// is the number of the first record that has an additional field. The timestamps start at midnight two days ago,
// and are one minute apart. The last timestamp must not be in the future, because brokers would refuse the record.
func produce(t testing.TB, broker string, from, to, wider int) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	start := time.Now().UTC().Truncate(24 * time.Hour).Add(-48 * time.Hour)
	for i := from; i < to; i++ {
		fields, more := `{"type":"int64","optional":false,"field":"id"},{"type":"string","optional":false,"field":"country"}`, ""
		if i >= wider {
			fields, more = fields+`,{"type":"string","optional":true,"field":"note"}`, `,"note":"new"`
		}
		value := fmt.Sprintf(`{"schema":{"type":"struct","optional":false,"fields":[%s]},"payload":{"id":%d,"country":"%c"%s}}`, fields, i, 'a'+i%3, more)
		client.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value), Timestamp: start.Add(time.Duration(i) * time.Minute)}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// duckdb runs a query with DuckDB. The "files" table contains the rows of all Parquet files.
func duckdb(t testing.TB, files map[string][]byte, query string) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path := dir + "/" + name
		if err := os.MkdirAll(path[:strings.LastIndexByte(path, '/')], 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	python := os.Getenv("GREGOR_PYTHON")
	program := "import duckdb, sys\nduckdb.sql(\"CREATE VIEW files AS SELECT * FROM read_parquet('\" + sys.argv[1] + \"/**/*.parquet', union_by_name=true, hive_partitioning=true)\")\nprint(duckdb.sql(sys.argv[2]).fetchall())"
	out, err := exec.Command(python, "-c", program, dir, query).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s; use make integration", err, out)
	}
	return strings.TrimSpace(string(out))
}

// startProcess starts a worker in a separate process, and returns the address of its REST API.
func startProcess(t testing.TB, program, broker string) (url string, process *harness.Process) {
	t.Helper()
	address := harness.Address()
	properties := t.TempDir() + "/worker.properties"
	text := "group.id=files\nvalue.converter=JsonConverter\nscheduled.rebalance.max.delay.ms=0\noffset.flush.interval.ms=100\n"
	if err := os.WriteFile(properties, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	process = harness.Launch(t, exec.Command(program, "connect", "-b", broker, "--listen", address, "--config", properties))
	url = "http://" + address
	connecttest.Eventually(t, func() bool {
		response, err := http.Get(url + "/health")
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusOK
	}, "the worker did not start")
	return url, process
}

// TestFilesAreTheSameAfterCrashes compares the files of a connector whose worker is killed mid-file with those of a
// connector that runs uninterrupted. Records 550 and later have a new field.
func TestFilesAreTheSameAfterCrashes(t *testing.T) {
	t.Parallel()
	const records = 1050
	program := t.TempDir() + "/gregor"
	if out, err := exec.Command("go", "build", "-o", program, "github.com/gregorhq/gregor/cmd/gregor").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var want map[string][]byte
	for i, store := range []*bucket{startStore(t), startStore(t)} {
		crashes, broker := i > 0, gregortest.Start(t)
		config := store.config(map[string]string{"partitioner.class": "FieldPartitioner", "partition.field.name": "country"})
		url, process := startProcess(t, program, broker.Addr())
		connecttest.Create(t, url, "files", config)
		for from := 0; from < records; from += 70 {
			produce(t, broker.Addr(), from, from+70, 550)
			if crashes && (from == 210 || from == 630) {
				connecttest.Eventually(t, func() bool { return len(store.files()) >= from/100*3 }, "the files did not arrive")
				if err := process.Signal(os.Kill); err != nil {
					t.Fatal(err)
				}
				_, process = startProcess(t, program, broker.Addr())
			}
		}
		// The connector writes a file for each of the 3 countries after every 100 records. It does so 5 times, once
		// more after 50 records because of the new field, and then another 5 times.
		connecttest.Eventually(t, func() bool { return len(store.files()) == 33 }, "the files did not arrive")
		got := store.files()
		if !crashes {
			want = got
			rows := duckdb(t, got, "SELECT count(*), count(DISTINCT id), min(id), max(id), count(note), count(DISTINCT country) FROM files")
			if rows != fmt.Sprintf("[(%d, %d, 0, %d, 500, 3)]", records, records, records-1) {
				t.Errorf("DuckDB returned %s", rows)
			}
			continue
		}
		for name, content := range want {
			if !bytes.Equal(got[name], content) {
				t.Errorf("%s is missing or different", name)
			}
		}
	}
}

// TestRestore restores a topic from its files into another cluster. The worker restarts in the middle of a file.
func TestRestore(t *testing.T) {
	t.Parallel()
	const records = 2500
	broker, store := gregortest.Start(t), startStore(t)
	produce(t, broker.Addr(), 0, records, 1000)
	url, stop := workertest.Start(t, broker.Addr(), s3.Plugins("1", memory.NewPool(1<<30))...)
	formats := map[string]string{"json": "JsonFormat", "avro": "AvroFormat", "parquet": "ParquetFormat"}
	for name, format := range formats {
		connecttest.Create(t, url, name, store.config(map[string]string{"format.class": format, "topics.dir": name, "flush.size": "500", "partitioner.class": "FieldPartitioner", "partition.field.name": "country"}))
	}
	connecttest.Eventually(t, func() bool { return len(store.files()) == 5*3*len(formats) }, "the files did not arrive")
	stop()
	for name := range formats {
		target := gregortest.Start(t)
		client, err := kgo.NewClient(kgo.SeedBrokers(target.Addr()), kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(50*time.Millisecond))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		start := func() (string, func()) {
			return workertest.Start(t, target.Addr(), s3.Plugins("1", memory.NewPool(1<<30))...)
		}
		url, stop := start()
		connecttest.Create(t, url, "restore", store.config(map[string]string{"connector.class": "S3SourceConnector", "topics": "orders", "topics.dir": name, "record.batch.max.size": "70", "s3.poll.interval.ms": "100"}))
		found := map[string]int{}
		read := func(n int) {
			for len(found) < n {
				client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
					var value struct{ Payload struct{ ID int } }
					if err := json.Unmarshal(r.Value, &value); err != nil {
						t.Fatal(err)
					}
					found[fmt.Sprint(value.Payload.ID)]++
				})
			}
		}
		read(300)
		stop()
		start()
		read(records)
		for i := range records {
			if found[strconv.Itoa(i)] != 1 {
				t.Errorf("%s: record %d arrived %d times", name, i, found[strconv.Itoa(i)])
			}
		}
	}
}

// TestMistakesAreExplained checks the errors for a mistyped bucket name and a wrong secret key.
func TestMistakesAreExplained(t *testing.T) {
	t.Parallel()
	broker, store := gregortest.Start(t), startStore(t)
	produce(t, broker.Addr(), 0, 1, 1)
	url, _ := workertest.Start(t, broker.Addr(), s3.Plugins("1", memory.NewPool(1<<30))...)
	for name, c := range map[string]struct{ option, value, want string }{
		"bucket": {"s3.bucket.name", "fils", "the bucket fils does not exist"},
		"secret": {"aws.secret.access.key", "wrong-secret", "the store rejected the access key"},
	} {
		connecttest.Create(t, url, name, store.config(map[string]string{c.option: c.value}))
		connecttest.Eventually(t, func() bool {
			response, err := http.Get(url + "/connectors/" + name + "/status")
			if err != nil {
				return false
			}
			defer response.Body.Close()
			var status struct {
				Tasks []struct{ State, Trace string }
			}
			err = json.NewDecoder(response.Body).Decode(&status)
			return err == nil && len(status.Tasks) == 1 && status.Tasks[0].State == "FAILED" && strings.Contains(status.Tasks[0].Trace, c.want)
		}, "the status does not contain: "+c.want)
	}
}

// TestRotation checks that files with fewer than flush.size records are uploaded too, either because newer records
// arrive or on a wall-clock schedule.
func TestRotation(t *testing.T) {
	t.Parallel()
	broker, store := gregortest.Start(t), startStore(t)
	produce(t, broker.Addr(), 0, 150, 150)
	url, _ := workertest.Start(t, broker.Addr(), s3.Plugins("1", memory.NewPool(1<<30))...)
	text := map[string]string{"format.class": "JsonFormat", "flush.size": "1000"}
	byTime := maps.Clone(text)
	maps.Copy(byTime, map[string]string{"topics.dir": "time", "partitioner.class": "HourlyPartitioner", "timestamp.extractor": "Record", "rotate.interval.ms": "3600000"})
	byClock := maps.Clone(text)
	maps.Copy(byClock, map[string]string{"topics.dir": "clock", "rotate.schedule.interval.ms": "100"})
	connecttest.Create(t, url, "time", store.config(byTime))
	connecttest.Create(t, url, "clock", store.config(byClock))
	hours := regexp.MustCompile(`^time/orders/year=\d{4}/month=\d\d/day=\d\d/hour=0[01]/orders\+0\+0000000(000|060)\.json$`)
	connecttest.Eventually(t, func() bool {
		lines, full := 0, 0
		for name, content := range store.files() {
			n := bytes.Count(content, []byte("\n"))
			switch {
			case strings.HasPrefix(name, "clock/"):
				lines += n
			case hours.MatchString(name) && n == 60:
				full++
			default:
				t.Fatalf("the file %s has %d records", name, n)
			}
		}
		return lines == 150 && full == 2
	}, "the files did not arrive")
}

// TestLowMemory checks that files are uploaded before they reach flush.size records when memory runs out.
func TestLowMemory(t *testing.T) {
	t.Parallel()
	broker, store := gregortest.Start(t), startStore(t)
	url, _ := workertest.Start(t, broker.Addr(), s3.Plugins("1", memory.NewPool(1000))...)
	connecttest.Create(t, url, "files", store.config(map[string]string{"format.class": "JsonFormat", "flush.size": "1000000"}))
	for n := 150; n <= 450; n += 150 {
		produce(t, broker.Addr(), n-150, n, n)
		connecttest.Eventually(t, func() bool {
			lines := 0
			for _, content := range store.files() {
				lines += bytes.Count(content, []byte("\n"))
			}
			return lines == n
		}, "the files did not arrive")
	}
}

// TestFormats reads JSON and Avro files with Python's libraries.
func TestFormats(t *testing.T) {
	t.Parallel()
	broker, store := gregortest.Start(t), startStore(t)
	produce(t, broker.Addr(), 0, 200, 200)
	url, _ := workertest.Start(t, broker.Addr(), s3.Plugins("1", memory.NewPool(1<<30))...)
	for name, more := range map[string]map[string]string{
		"json":    {"format.class": "io.confluent.connect.s3.format.json.JsonFormat", "s3.compression.type": "gzip"},
		"avro":    {"format.class": "io.confluent.connect.s3.format.avro.AvroFormat"},
		"snappy":  {"format.class": "io.confluent.connect.s3.format.avro.AvroFormat", "avro.codec": "snappy"},
		"deflate": {"format.class": "io.confluent.connect.s3.format.avro.AvroFormat", "avro.codec": "deflate"},
	} {
		more["topics.dir"] = name
		connecttest.Create(t, url, name, store.config(more))
	}
	connecttest.Eventually(t, func() bool { return len(store.files()) == 8 }, "the files did not arrive")
	const program = `import sys, gzip, json, fastavro
for name in sys.argv[1:]:
    if name.endswith(".avro"):
        ids = [r["id"] for r in fastavro.reader(open(name, "rb"))]
    else:
        ids = [json.loads(line)["id"] for line in gzip.open(name)]
    print(len(ids), ids[0], ids[-1])`
	dir := t.TempDir()
	args := []string{"-c", program}
	files := store.files()
	var names []string
	for name := range files {
		names = append(names, name)
	}
	slices.Sort(names)
	for i, name := range names {
		path := dir + "/" + strconv.Itoa(i) + name[strings.LastIndexByte(name, '.'):]
		if err := os.WriteFile(path, files[name], 0o644); err != nil {
			t.Fatal(err)
		}
		args = append(args, path)
	}
	out, err := exec.Command(os.Getenv("GREGOR_PYTHON"), args...).CombinedOutput()
	if want := strings.Repeat("100 0 99\n100 100 199\n", 4); err != nil || string(out) != want {
		t.Errorf("got %v\n%s", err, out)
	}
}

// BenchmarkSink writes Parquet files to a real store.
func BenchmarkSink(b *testing.B) {
	store := startStore(b)
	// The first files take seconds, because the store has to allocate its volumes.
	for i := range 20 {
		if _, err := store.client.PutObject(b.Context(), "files", fmt.Sprint("first/", i), bytes.NewReader(make([]byte, 1<<20)), 1<<20, minio.PutObjectOptions{}); err != nil {
			b.Fatal(err)
		}
	}
	plugin := s3.Plugins("1", memory.NewPool(1<<30))[0]
	config := connect.Config(store.config(map[string]string{"flush.size": "100000", "s3.part.retries": "3"}))
	for _, o := range plugin.Options {
		if config[o.Name] == "" {
			config[o.Name] = o.Default
		}
	}
	sink, err := plugin.Sink(context.Background(), config)
	if err != nil {
		b.Fatal(err)
	}
	defer sink.Close()
	text := &connect.Schema{Type: connect.TypeString}
	schema := &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{
		{Name: "id", Schema: &connect.Schema{Type: connect.TypeInt64}}, {Name: "name", Schema: text}, {Name: "price", Schema: &connect.Schema{Type: connect.TypeFloat64}},
		{Name: "at", Schema: connect.TimestampSchema()}, {Name: "note", Schema: text}}}
	const batch = 2000
	records, size, partition := make([]*connect.Record, batch), 0, int32(0)
	for i := range records {
		name, note := fmt.Sprintf("a product with the number %d", i), fmt.Sprintf("ordered by customer %d, who wants it to arrive on day %d", i*7919%5000, i%31)
		value := connect.NewStruct(schema).Set("id", int64(i)).Set("name", name).Set("price", float64(i)/100).Set("at", time.UnixMilli(int64(1.7e12)+int64(i))).Set("note", note)
		records[i] = &connect.Record{Topic: "orders", Partition: &partition, ValueSchema: schema, Value: value}
		size += 24 + len(name) + len(note)
	}
	b.SetBytes(int64(size))
	next := int64(0)
	for b.Loop() {
		for _, r := range records {
			offset := next
			r.Offset = &offset
			next++
		}
		if err := sink.Put(b.Context(), records); err != nil {
			b.Fatal(err)
		}
	}
}
