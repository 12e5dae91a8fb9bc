//go:build integration

package serdes

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/shopspring/decimal"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/avro"
	"github.com/gregorhq/gregor/streams/serde/debezium"
	"github.com/gregorhq/gregor/streams/serde/jsonschema"
	"github.com/gregorhq/gregor/test/harness"
)

type key struct {
	ID int32 `json:"id"`
}

type row struct {
	key
	Count  int32           `json:"n"`
	Price  decimal.Decimal `json:"price"`
	Exact  decimal.Decimal `json:"exact"`
	Day    time.Time       `json:"day"`
	Placed time.Time       `json:"placed"`
	Paid   time.Time       `json:"paid"`
	Opens  time.Duration   `json:"opens"`
	Note   *string         `json:"note"`
}

type event = debezium.Envelope[row]

const (
	insert = `INSERT INTO t VALUES (1, 5, -12.34, 0.125,
		'1969-07-20', '2024-02-29 13:30:00.123', '2024-03-01 00:00:00', '08:30', 'å')`
	times = "1969-07-20 2024-02-29T13:30:00.123Z 2024-03-01T00:00:00Z 8h30m0s"
)

func show(e event) string {
	r := e.After
	if r == nil {
		return fmt.Sprint(e.Op, " ", e.Before.ID, " from ", *e.Source.Table)
	}
	note := "null"
	if r.Note != nil {
		note = *r.Note
	}
	return fmt.Sprintln(e.Op, r.ID, r.Count, r.Price, r.Exact, r.Day.Format(time.DateOnly),
		r.Placed.Format(time.RFC3339Nano), r.Paid.Format(time.RFC3339Nano), r.Opens, note)
}

// feed reads the events that one connector writes.
type feed struct {
	node
	consumer *kgo.Client
	values   serde.Serde[event]
	keys     func(schema string) serde.Serde[key]
}

type feeds []feed

// follow starts a connector for each format.
func follow(n node, table string, config map[string]string) feeds {
	all := feeds{
		{node: n, values: avro.Must[event](n.schemas), keys: func(schema string) serde.Serde[key] {
			return avro.Must[key](n.schemas, avro.WithSchema(schema))
		}},
		{node: n, values: jsonschema.Must[event](n.schemas), keys: func(schema string) serde.Serde[key] {
			return jsonschema.Must[key](n.schemas, jsonschema.WithSchema(schema))
		}},
	}
	n.Run("gregor schema level none --registry %s/registry", n.url)
	for i, converter := range []string{"avro.AvroConverter", "json.JsonSchemaConverter"} {
		name, _, _ := strings.Cut(converter, ".")
		config["database.hostname"] = "127.0.0.1"
		config["topic.prefix"] = name
		config["key.converter"] = "io.confluent.connect." + converter
		config["value.converter"] = "io.confluent.connect." + converter
		if config["connector.class"] == "PostgresConnector" {
			config["slot.name"] = name
		} else {
			config["database.server.id"] = strconv.Itoa(100 + i)
		}
		n.Run("gregor topic create %s.%s -p 1", name, table)
		connecttest.Create(n.T, n.url+"/connect", name, config)
		all[i].consumer = n.Client(kgo.ConsumeTopics(name+"."+table), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		n.Cleanup(all[i].consumer.Close)
	}
	return all
}

// expect reads the next record of each feed. Want is a part of the event or of the error.
func (all feeds) expect(want string) {
	for _, f := range all {
		f.Helper()
		ctx, cancel := context.WithTimeout(f.Context(), harness.Patience)
		var records []*kgo.Record
		for len(records) == 0 && ctx.Err() == nil {
			records = f.consumer.PollRecords(ctx, 1).Records()
		}
		f.Check(ctx.Err())
		cancel()
		f.expectSameKey(records[0])
		if got := f.read(records[0].Value); !strings.Contains(got, want) {
			f.Errorf("%s: got %s, want %s", records[0].Topic, got, want)
		}
	}
}

// read also writes the event and reads it again, as a table does.
func (f feed) read(value []byte) string {
	if value == nil {
		return "tombstone"
	}
	e, err := f.values.Decode(value)
	if err != nil {
		return err.Error()
	}
	stored, err := f.values.Encode(nil, e)
	f.Check(err)
	e, err = f.values.Decode(stored)
	f.Check(err)
	return show(e)
}

// expectSameKey checks that a serde with the connector's key schema writes the connector's bytes.
func (f feed) expectSameKey(r *kgo.Record) {
	schema := f.Run("gregor schema show %s-key --registry %s/registry", r.Topic, f.url)
	got, err := f.keys(schema).Encode(nil, key{1})
	if err != nil || !bytes.Equal(got, r.Key) {
		f.Errorf("%s: the key is %x, %v; want %x", r.Topic, got, err, r.Key)
	}
}

// expectChanges changes the row and its table. Retype is the statement that changes a column's type.
func (all feeds) expectChanges(run func(string), retype string) {
	all.expect("r 1 5 -12.34 0.125 " + times + " å")
	run("UPDATE t SET note = NULL")
	all.expect("u 1 5 -12.34 0.125 " + times + " null")
	run("DELETE FROM t")
	all.expect("d 1 from t")
	all.expect("tombstone")
	run(insert)
	all.expect("c 1 5")
	run("ALTER TABLE t ADD extra int, DROP note")
	run(fmt.Sprintf(retype, "n", "bigint"))
	run(fmt.Sprintf(retype, "price", "decimal(12,4)"))
	run("UPDATE t SET price = 1.2345")
	all.expect("u 1 5 1.2345 0.125 " + times + " null")
	run("UPDATE t SET n = 4294967296")
	all.expect(`field "after.n"`)
	run("ALTER TABLE t DROP n")
	run("UPDATE t SET extra = 1")
	all.expect(`.n": the data has no such field`)
}

func TestPostgresEvents(t *testing.T) {
	t.Parallel()
	database := connecttest.StartPostgres(t)
	database.Run(`CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL, price numeric(9,2) NOT NULL, exact numeric NOT NULL,
		day date NOT NULL, placed timestamp NOT NULL, paid timestamptz NOT NULL, opens time NOT NULL, note text)`)
	database.Run("CREATE PUBLICATION dbz_publication FOR ALL TABLES")
	run := func(sql string) { database.Run("SET TIME ZONE 'UTC'; " + sql) }
	run(insert)
	all := follow(startNode(t), "public.t", map[string]string{
		"connector.class": "PostgresConnector", "database.port": strconv.Itoa(database.Port),
		"database.user": "postgres", "database.password": "x", "database.dbname": "postgres",
	})
	all.expectChanges(run, "ALTER TABLE t ALTER %s TYPE %s")
	run("ALTER TABLE t ADD n int")
	run("UPDATE t SET n = 1, day = 'infinity', placed = '-infinity', paid = 'infinity'")
	all[:1].expect("294247-01-10 -290308-12-21T19:59:27.6Z 294247-01-10T04:00:25.2Z")
}

func TestMariaDBEvents(t *testing.T) {
	t.Parallel()
	database := connecttest.StartMariaDB(t)
	run := func(sql string) { database.Script("test", "SET NAMES utf8mb4, time_zone = '+00:00'", sql) }
	run(`CREATE TABLE t (id int PRIMARY KEY, n int, price decimal(9,2), exact decimal(40,20), day date, placed datetime(3),
		paid timestamp NULL, opens time, note text)`)
	run(insert)
	all := follow(startNode(t), "test.t", map[string]string{
		"connector.class": "MariaDbConnector", "database.port": strconv.Itoa(database.Port), "database.user": "root",
	})
	all.expectChanges(run, "ALTER TABLE t MODIFY %s %s")
}
