//go:build integration

package debezium_test

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

var (
	tableCount = flag.Int("tables", 15, "how many tables of each database to compare with Debezium")
	seed       = flag.Uint64("seed", 1, "the seed for the tables")
)

// side is a worker with its own broker.
type side struct{ name, url, broker string }

// TestAgainstDebezium sends the same changes through Debezium in Kafka Connect and through Gregor.
func TestAgainstDebezium(t *testing.T) {
	ours, theirs := side{name: "gregor", broker: gregortest.Start(t).Addr()}, side{name: "debezium", broker: gregortest.Start(t).Addr()}
	ours.url, _ = workertest.Start(t, ours.broker, append(mysql.Plugins(), postgres.Plugin())...)
	t.Setenv("JAVA_TOOL_OPTIONS", "-XX:TieredStopAtLevel=1 -Dfile.encoding=UTF-8 -Duser.timezone=UTC")
	theirs.url = connecttest.StartKafkaConnect(t, theirs.broker).URL

	t.Run("options", func(t *testing.T) { checkOptions(t, theirs.url) })
	t.Run("postgresql", func(t *testing.T) {
		d := connecttest.StartPostgres(t)
		trial{
			database: tables.PostgreSQL, container: "public", ours: ours, theirs: theirs,
			run: func(statements ...string) {
				d.Script("postgres", append(tables.PostgreSQL.Session(), statements...)...)
			},
			config: func(name string, _ int) map[string]string {
				return map[string]string{
					"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "slot.name": name, "publication.name": name,
					"database.port": strconv.Itoa(d.Port), "database.user": "postgres", "database.dbname": "postgres", "interval.handling.mode": "numeric",
					"publication.blocked.writes": "allow",
				}
			},
			options: map[string]string{"interval.handling.mode": "string", "publish.via.partition.root": "true"},
		}.compare(t)
	})
	t.Run("mariadb", func(t *testing.T) {
		d := connecttest.StartMariaDB(t)
		trial{
			database: tables.MariaDB, container: "test", ours: ours, theirs: theirs,
			run: func(statements ...string) { d.Script("test", append(tables.MariaDB.Session(), statements...)...) },
			config: func(name string, number int) map[string]string {
				return map[string]string{
					"connector.class": "io.debezium.connector.mariadb.MariaDbConnector", "database.server.id": strconv.Itoa(100 + number),
					"database.port": strconv.Itoa(d.Port), "database.user": "root", "database.include.list": "test", "bigint.unsigned.handling.mode": "long", "include.schema.changes": "false",
					"schema.history.internal": "io.debezium.storage.file.history.FileSchemaHistory", "schema.history.internal.file.filename": filepath.Join(t.TempDir(), name),
				}
			},
			options: map[string]string{"bigint.unsigned.handling.mode": "precise"},
		}.compare(t)
	})
}

// trial is the comparison for one database. Each side runs two connectors: one with the default representations, and one
// with other options and with masks. The name of a connector's variant is its topic prefix.
type trial struct {
	database     tables.Database
	container    string
	ours, theirs side
	run          func(statements ...string)
	config       func(name string, number int) map[string]string
	options      map[string]string // the database's own options for the second variant
}

var otherOptions = map[string]string{
	"decimal.handling.mode": "string", "binary.handling.mode": "base64", "schema.name.adjustment.mode": "avro_unicode", "field.name.adjustment.mode": "avro",
	"message.key.columns": `.*\.custom:code`, "tombstones.on.delete": "false",

	"column.mask.with.3.chars": `.*\.masked\.stars.*`, "column.truncate.to.4.chars": `.*\.masked\.cut.*`,
	"column.mask.hash.SHA-256.with.salt.s.1": `.*\.masked\.first.*`, "column.mask.hash.v2.MD5.with.salt.pepper": `.*\.masked\.second.*`,
}

// written returns the tables that are not generated: one for the masks, one for message.key.columns, and one whose rows
// mark the end.
func written(d tables.Database) []*tables.Table {
	charset := map[tables.Database]string{tables.MariaDB: " CHARACTER SET utf8mb4"}[d]
	row := func(n int, value string) string {
		return "INSERT INTO masked VALUES (" + strconv.Itoa(n) + strings.Repeat(", "+value, 8) + ")"
	}
	return []*tables.Table{
		{
			Name: "masked", Key: []string{"n"},
			Create: []string{"CREATE TABLE masked (n int PRIMARY KEY, stars varchar(20), stars_text text, cut varchar(20), cut_text text, " +
				"first varchar(20), first_text text, second varchar(20), second_text text)" + charset},
			Rows:    []string{row(1, "'secret'"), row(2, "NULL"), row(3, "'Mü日🙂 secret'"), row(4, "''")},
			Changes: []string{row(5, "'Mü日🙂 secret'"), row(6, "NULL"), "UPDATE masked SET n = 7, first = 'new' WHERE n = 1", "UPDATE masked SET second = 'new' WHERE n = 2", "DELETE FROM masked WHERE n = 3"},
		},
		{
			Name: "custom", Create: []string{"CREATE TABLE custom (n int, code int)"},
			Rows: []string{"INSERT INTO custom VALUES (1, 10)"}, Changes: []string{"INSERT INTO custom VALUES (2, 20)"},
		},
		{Name: "zz_end", Key: []string{"n"}, Create: []string{"CREATE TABLE zz_end (n int PRIMARY KEY)"}, Rows: []string{"INSERT INTO zz_end VALUES (0)"}},
	}
}

func (x trial) compare(t *testing.T) {
	options := tables.Options{Database: x.database, Seed: *seed, Count: *tableCount, Without: refused, Types: readable}
	if x.database == tables.MariaDB { // Debezium stops at a system-versioned table
		options.Kinds = []tables.Kind{tables.Plain, tables.Plain, tables.Partitioned, tables.Generated}
	}
	all := append(tables.Generate(options), written(x.database)...)
	statements, changes := x.database.Setup(), []string{}
	for _, table := range all {
		table.Create[0] = strings.ReplaceAll(table.Create[0], "DEFAULT X''", "DEFAULT ''") // Debezium cannot parse the first form
		statements, changes = slices.Concat(statements, table.Create, table.Rows), append(changes, table.Changes...)
	}
	x.run(statements...)
	prefixes := []string{string(x.database) + "-default", string(x.database) + "-other"}
	for i, prefix := range prefixes {
		x.start(t, x.theirs, prefix, i)
		x.start(t, x.ours, prefix, i)
	}
	// Topics are not ordered among each other. But once one marker has arrived, the producer has sent all earlier
	// records, and they arrive before the next marker.
	for n := range 3 {
		if n > 0 {
			x.run(append(changes, "INSERT INTO zz_end VALUES ("+strconv.Itoa(n)+")")...)
			changes = nil
		}
		for _, prefix := range prefixes {
			x.theirs.await(t, prefix, x.container, n)
			x.ours.await(t, prefix, x.container, n)
		}
	}
	c := comparison{T: t, database: x.database, tables: all, listed: map[string]int{}, reported: map[string]bool{}}
	for _, prefix := range prefixes {
		c.topics(x.ours.read(t, prefix), x.theirs.read(t, prefix))
	}
	t.Logf("%d generated tables, %d records, %d values and schemas of columns compared", *tableCount, c.records, c.values)
	for _, name := range slices.Sorted(maps.Keys(c.listed)) {
		t.Logf("%6d × %s", c.listed[name], name)
	}
}

func (x trial) start(t *testing.T, s side, prefix string, variant int) {
	config := x.config(s.name+strconv.Itoa(variant), 100*variant+len(s.name))
	maps.Copy(config, map[string]string{"topic.prefix": prefix, "database.hostname": "127.0.0.1", "topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "1"})
	for _, part := range []string{"key", "value"} {
		config[part+".converter"], config[part+".converter.replace.null.with.default"] = "org.apache.kafka.connect.json.JsonConverter", "false"
	}
	if variant > 0 {
		maps.Copy(config, otherOptions)
		maps.Copy(config, x.options)
	}
	if s == x.theirs {
		config["event.processing.failure.handling.mode"] = "warn"
		maps.Copy(config, map[string]string{"poll.interval.ms": "20", "producer.override.batch.size": "1000000", "producer.override.max.request.size": "50000000", "producer.override.buffer.memory": "1000000000"})
	}
	connecttest.Create(t, s.url, prefix, config)
	t.Cleanup(func() { _ = connecttest.Call("DELETE", s.url+"/connectors/"+prefix, nil) })
}

func (s side) client(t *testing.T, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.broker), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// await waits until a connector has written the marker with the given number.
func (s side) await(t *testing.T, prefix, container string, marker int) {
	client := s.client(t, kgo.ConsumeTopics(prefix+"."+container+".zz_end"))
	defer client.Close()
	for seen, deadline := 0, time.Now().Add(2*time.Minute+time.Duration(*tableCount)*time.Second); seen <= marker; {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		seen += client.PollFetches(ctx).NumRecords()
		cancel()
		var status struct {
			Tasks []struct{ State, Trace string }
		}
		_ = workertest.Call("GET", s.url+"/connectors/"+prefix+"/status", nil, &status)
		if len(status.Tasks) > 0 && status.Tasks[0].State == "FAILED" || time.Now().After(deadline) {
			t.Fatalf("%s, %s: marker %d is missing: %v", s.name, prefix, marker, status)
		}
	}
}

// record is a record in JSON with schemas. Numbers keep their digits.
type record struct {
	key, value map[string]any
	headers    map[string]string
}

// read returns all records of a connector, by topic.
func (s side) read(t *testing.T, prefix string) map[string][]record {
	client := s.client(t, kgo.KeepControlRecords())
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(ends, func(topic string, _ map[int32]kadm.ListedOffset) bool {
		return !strings.HasPrefix(topic, prefix+".") || ends[topic][0].Offset == 0
	})
	client.AddConsumeTopics(slices.Collect(maps.Keys(ends))...)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	all := map[string][]record{}
	for len(ends) > 0 {
		if ctx.Err() != nil {
			t.Fatalf("%s: cannot read %d topics to their end", s.name, len(ends))
		}
		for r := range client.PollFetches(ctx).RecordsAll() {
			if r.Offset+1 >= ends[r.Topic][0].Offset {
				delete(ends, r.Topic)
			}
			if r.Attrs.IsControl() {
				continue
			}
			headers := map[string]string{}
			for _, h := range r.Headers {
				headers[h.Key] = string(h.Value)
			}
			all[r.Topic] = append(all[r.Topic], record{parse(t, r.Key), parse(t, r.Value), headers})
		}
	}
	return all
}

func parse(t *testing.T, data []byte) (object map[string]any) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(&object); err != nil && data != nil {
		t.Fatalf("%v: %s", err, data)
	}
	return object
}
