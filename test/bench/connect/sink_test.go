//go:build integration

package connect

import (
	"bytes"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/prewarm"
)

const (
	jsonConverter = "org.apache.kafka.connect.json.JsonConverter"
	avroConverter = "io.confluent.connect.avro.AvroConverter"
)

// input is a table, and a topic with the same rows.
type input struct {
	name, title, converter string
	count, size            int
}

func (in input) topic() string { return "shop." + in.name }

func inputs() []input {
	return []input{
		{"large", "1 KiB rows from Avro", avroConverter, scaled(150_000), 1024},
		{"small", "100 B rows from Avro", avroConverter, scaled(600_000), 100},
		{"json", "1 KiB rows from JSON with schemas", jsonConverter, scaled(100_000), 1024},
	}
}

// startWorker starts a worker whose sinks commit often enough that their offsets show when they have finished.
func (b *bench) startWorker() *connecttest.Process {
	return connecttest.StartGregorConnect(b, *gregor, b.node.Address, "offset.flush.interval.ms=50", "exactly.once.source.support=disabled")
}

// config returns a connector configuration for an input, merged with the options in more.
func (b *bench) config(in input, more ...map[string]string) map[string]string {
	config := map[string]string{"value.converter": in.converter, "value.converter.schemas.enable": "true", "value.converter.schema.registry.url": b.registryURL()}
	for _, options := range more {
		maps.Copy(config, options)
	}
	return config
}

func login(db *connecttest.Postgres) map[string]string {
	return map[string]string{"connection.url": fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/postgres", db.Port), "connection.user": "postgres", "connection.password": "x"}
}

// fill creates an input's table and topic. It returns the rows in COPY text format.
func (b *bench) fill(db *connecttest.Postgres, worker *connecttest.Process, in input) []byte {
	text := rows(in.count, in.size)
	createTable(db, in.name, text)
	connecttest.Create(b, worker.URL, "fill-"+in.name, b.config(in, login(db), map[string]string{
		"connector.class": "JdbcSourceConnector", "topic.prefix": "shop.", "table.whitelist": in.name,
		"mode": "incrementing", "incrementing.column.name": "id", "batch.max.rows": "5000"}))
	b.until("the topic did not fill up", func() bool { return b.endOffset(in.topic()) == int64(in.count) })
	b.check(connecttest.Call("DELETE", worker.URL+"/connectors/fill-"+in.name, nil))
	return text
}

// measureSink runs a sink. It returns the elapsed time and the worker's CPU time in seconds, from creating the
// connector to committing the last offset.
func (b *bench) measureSink(worker *connecttest.Process, name string, in input, config map[string]string) (elapsed, cpu float64) {
	config["topics"] = in.topic()
	began, before := time.Now(), cputime.Seconds(worker.PID())
	connecttest.Create(b, worker.URL, name, config)
	b.until("the sink did not finish", func() bool {
		offsets, _ := b.admin.FetchOffsets(b.Context(), "connect-"+name)
		found, _ := offsets.Lookup(in.topic(), 0)
		return found.At == int64(in.count)
	})
	elapsed, cpu = time.Since(began).Seconds(), cputime.Seconds(worker.PID())-before
	b.check(connecttest.Call("DELETE", worker.URL+"/connectors/"+name, nil))
	return elapsed, cpu
}

// jdbc compares JdbcSinkConnector with psql. Both write to a table without indexes, which favors psql.
func (b *bench) jdbc() {
	db, worker := connecttest.StartPostgres(b), b.startWorker()
	for _, in := range inputs() {
		text := b.fill(db, worker, in)
		empty := func() {
			db.Run("DROP TABLE IF EXISTS target;\nCREATE TABLE target (LIKE " + in.name + ");\nCHECKPOINT")
			prewarm.File(b.TempDir()+"/prewarm", 3*float64(len(text)))
		}
		var psql, sink, cpu []float64
		for round := range rounds {
			empty()
			began := time.Now()
			db.Psql(bytes.NewReader(text), `\copy target from stdin`)
			psql = append(psql, time.Since(began).Seconds())
			empty()
			elapsed, used := b.measureSink(worker, fmt.Sprint(in.name, round), in,
				b.config(in, login(db), map[string]string{"connector.class": "JdbcSinkConnector", "table.name.format": "target"}))
			sink, cpu = append(sink, elapsed), append(cpu, used)
		}
		sums, err := db.Query(fmt.Sprintf("SELECT sum(hashtext(t::text)) FROM target t UNION ALL SELECT sum(hashtext(t::text)) FROM %s t", in.name))
		if err != nil || sums[0] != sums[1] {
			b.Fatalf("the copy of %s differs: %v %v", in.name, sums, err)
		}
		n := float64(in.count)
		b.AtLeast("JDBC sink, "+in.title+": rows/s against `psql \\copy`", 0.3, median(psql)/median(sink), "×",
			fmt.Sprintf("%.0f and %.0f rows/s; the worker uses %.1f µs of CPU time per row", n/median(sink), n/median(psql), median(cpu)/n*1e6))
	}
}

// s3 measures S3SinkConnector with Parquet files.
func (b *bench) s3() {
	const key, secret, bucket = "key", "secret-secret", "files"
	address := fmt.Sprintf("127.0.0.1:%d", connecttest.StartS3(b, key, secret))
	store, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(key, secret, ""), Region: "us-east-1"})
	b.check(err)
	db, worker := connecttest.StartPostgres(b), b.startWorker()
	b.until("the store did not start", func() bool { return store.MakeBucket(b.Context(), bucket, minio.MakeBucketOptions{}) == nil })
	for _, in := range inputs() {
		size := float64(len(b.fill(db, worker, in))) / 1e6
		var cpu []float64
		var stored int64
		for round := range rounds {
			name := fmt.Sprint(in.name, round)
			_, used := b.measureSink(worker, name, in, b.config(in, map[string]string{
				"connector.class": "S3SinkConnector", "format.class": "ParquetFormat", "flush.size": strconv.Itoa(in.count / 2), "topics.dir": name,
				"store.url": "http://" + address, "s3.region": "us-east-1", "s3.bucket.name": bucket, "aws.access.key.id": key, "aws.secret.access.key": secret}))
			cpu = append(cpu, used)
			var count int64
			if count, stored = b.parquetFiles(store, bucket, name); count != int64(in.count) {
				b.Fatalf("the files have %d rows, want %d", count, in.count)
			}
		}
		b.AtLeast("S3 sink in Parquet, "+in.title, 50, size/median(cpu), " MB per CPU second",
			fmt.Sprintf("%.0f MB of rows produce %.0f MB of files", size, float64(stored)/1e6))
	}
}

// parquetFiles returns the total row count and size of the files in a folder.
func (b *bench) parquetFiles(store *minio.Client, bucket, folder string) (rows, size int64) {
	for found := range store.ListObjects(b.Context(), bucket, minio.ListObjectsOptions{Prefix: folder + "/", Recursive: true}) {
		b.check(found.Err)
		object, err := store.GetObject(b.Context(), bucket, found.Key, minio.GetObjectOptions{})
		b.check(err)
		file, err := parquet.OpenFile(object, found.Size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
		b.check(err)
		rows, size = rows+file.NumRows(), size+found.Size
		b.check(object.Close())
	}
	return rows, size
}
