//go:build integration

package main

import (
	"flag"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde/debezium"
	"github.com/gregorhq/gregor/test/harness"
)

var gregor = flag.String("gregor", "../../bin/gregor", "path of the gregor binary")

func TestFromPostgresToConfluentsDeserializer(t *testing.T) {
	database := connecttest.StartPostgres(t)
	database.Run(`CREATE TABLE customers (id int PRIMARY KEY, name text NOT NULL, credit_limit numeric);
		CREATE TABLE orders (id serial PRIMARY KEY, customer_id int NOT NULL, total numeric(9,2) NOT NULL,
			placed timestamptz NOT NULL DEFAULT now(), note text);
		CREATE PUBLICATION dbz_publication FOR ALL TABLES;
		INSERT INTO customers VALUES (1, 'Ann', NULL), (2, 'Bob', 10);
		INSERT INTO orders (customer_id, total) VALUES (1, 1234.56), (2, 10.01)`)
	nodes := harness.StartCluster(t, *gregor, 1)
	broker, url := nodes.Nodes[0].Address, "http://"+nodes.Nodes[0].HTTP
	c := connect(t, broker, url+"/registry")
	connecttest.Create(t, url+"/connect", "shop", map[string]string{
		"connector.class": "PostgresConnector", "topic.prefix": "shop",
		"database.hostname": "127.0.0.1", "database.port": strconv.Itoa(database.Port),
		"database.user": "postgres", "database.password": "x", "database.dbname": "postgres",
		"key.converter": "io.confluent.connect.avro.AvroConverter", "value.converter": "io.confluent.connect.avro.AvroConverter",
	})
	copied := 0
	check(t, demo.Consume(c.ctx, c.Demo, c.customers, func(Key, debezium.Envelope[Customer], time.Time) bool {
		copied++
		return copied < 2
	}))
	defer c.start(streams.Config{}, url+"/registry", checkCredit, 100)()
	c.want = map[Key]Totals{{1}: {1, 0, decimal.New(1234_56, -2)}, {2}: {1, 1, decimal.Zero}}
	c.awaitTotals()

	database.Run(`DELETE FROM orders;
		ALTER TABLE orders ADD coupon text, DROP note, ALTER customer_id TYPE bigint;
		INSERT INTO orders (customer_id, total) VALUES (2, 9.99)`)
	c.want[Key{2}] = Totals{2, 1, decimal.New(9_99, -2)}
	c.awaitTotals()

	script, err := filepath.Abs("../../test/compat/serdes/deserialize.py")
	check(t, err)
	got := nodes.Run("%q %q %s %s/registry avro %s 3", os.Getenv("GREGOR_CONFLUENT_PYTHON"), script, broker, url, totalsTopic)
	for _, want := range []string{
		`[{"id":1},{"orders":1,"declined":0,"revenue":"1234.56"}]`,
		`[{"id":2},{"orders":2,"declined":1,"revenue":"9.99"}]`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("Confluent's deserializer did not read %s", want)
		}
	}
}
