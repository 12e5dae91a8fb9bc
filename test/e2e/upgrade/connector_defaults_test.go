//go:build integration && connectors

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/test/harness"
)

// storedPipelines has connectors whose defaults have changed since the previous release: a table's copy, a history table, an outbox
// and an Iceberg table with appends.
type storedPipelines struct {
	*pipelines
	python *icebergtest.PyIceberg
	lake   string
	rounds int
}

func TestTasksMoveAndKeepTheirFormerDefaults(t *testing.T) {
	if *previous == "" {
		t.Fatal(`run this test with "make upgrade-connectors"`)
	}
	p := &storedPipelines{python: icebergtest.StartPyIceberg(t), lake: t.TempDir()}
	p.pipelines = &pipelines{t: t, postgres: connecttest.StartPostgres(t), Cluster: harness.NewCluster(t, "../../../bin/gregor")}
	node := p.Add()
	node.Binary, node.Flags = *previous, append(node.Flags, "--set", "connector.files.dir="+p.lake)
	node.Start()
	file := p.create()
	p.changeAndCompare()

	p.replaceBinary(0, p.Binary)
	p.changeAndCompare()
	p.gregor("apply -f " + file + " --yes")
	p.postgres.Run("TRUNCATE orders, outbox")
	p.awaitStatus("shop", "deletes none by itself")
	p.changeAndCompare() // no copy has lost a row

	p.gregor("connector set shop skipped.operations=")
	p.awaitRows("SELECT id FROM copy", "SELECT id FROM orders")
	if keys := p.outboxKeys(); len(slices.Compact(keys)) != 1 {
		t.Errorf("the bytes of the key have changed: %q", keys)
	}
}

func (p *storedPipelines) outboxKeys() []string {
	keys, _ := p.Try(`gregor consume outbox.event.order -e -f '%k\n' 2>/dev/null`) // the topic may not exist yet
	return strings.Fields(keys)
}

func (p *storedPipelines) gregor(arguments string) {
	p.Run("gregor %s --connect http://%s/connect", arguments, p.Nodes[0].HTTP)
}

// create returns the file that the previous release has applied.
func (p *storedPipelines) create() (file string) {
	p.postgres.Run(`CREATE TABLE orders (id int PRIMARY KEY, v int);
		CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text)`)
	source := fmt.Sprintf("connector.class: PostgresConnector, database.hostname: 127.0.0.1, database.port: %d, database.user: postgres, "+
		"database.dbname: postgres, key.converter: Avro, value.converter: Avro", p.postgres.Port)
	sink := fmt.Sprintf("connector.class: JdbcSinkConnector, connection.url: 'jdbc:postgresql://127.0.0.1:%d/postgres', "+
		"connection.user: postgres, topics: shop.public.orders, auto.create: true, key.converter: Avro, value.converter: Avro", p.postgres.Port)
	text := fmt.Sprintf(`connectors:
- {name: shop, config: {%[1]s, topic.prefix: shop, table.include.list: public.orders}}
- {name: outbox, config: {%[1]s, topic.prefix: out, table.include.list: public.outbox, slot.name: outbox,
    transforms: route, transforms.route.type: io.debezium.transforms.outbox.EventRouter}}
- {name: copy, config: {%[2]s, table.name.format: copy, insert.mode: upsert, pk.mode: record_key, delete.enabled: true}}
- {name: history, config: {%[2]s, table.name.format: history, errors.tolerance: all}}
- {name: lake, config: {connector.class: IcebergSink, topics: shop.public.orders, iceberg.tables: shop.orders, key.converter: Avro,
    value.converter: Avro, iceberg.catalog.warehouse: '%[3]s', iceberg.control.commit.interval-ms: 1000}}
`, source, sink, p.lake)
	file = filepath.Join(p.t.TempDir(), "cluster.yaml")
	p.Check(os.WriteFile(file, []byte(text), 0o600))
	p.Run("%s apply -f %s --yes --connect http://%s/connect", *previous, file, p.Nodes[0].HTTP)
	p.awaitRows("SELECT count(*) FROM pg_replication_slots WHERE active AND confirmed_flush_lsn IS NOT NULL", "SELECT 2")
	return file
}

// changeAndCompare inserts and updates a row, and sends an event.
func (p *storedPipelines) changeAndCompare() {
	p.rounds++
	p.postgres.Run(fmt.Sprintf(`INSERT INTO orders VALUES (%d, 0); UPDATE orders SET v = 1 WHERE id = %[1]d;
		INSERT INTO outbox VALUES (%[1]d, 'order', 'one', 'paid', '{}')`, p.rounds))
	ids := fmt.Sprintf(" FROM generate_series(1, %d) id", p.rounds)
	p.awaitRows("SELECT id, v FROM copy", "SELECT id, 1"+ids)
	p.awaitRows("SELECT id, v FROM history", "SELECT id, v"+ids+", generate_series(0, 1) v")
	harness.Retry(p.t, func() error {
		if _, err := os.Stat(icebergtest.InDirectory(p.lake, "shop.orders").Directory); err != nil {
			return err
		}
		rows := p.python.Run(p.t, icebergtest.InDirectory(p.lake, "shop.orders"), "result = str(table.scan().to_arrow().num_rows)")
		if events := len(p.outboxKeys()); rows != fmt.Sprint(2*p.rounds) || events != p.rounds {
			return fmt.Errorf("in round %d, the Iceberg table has %v rows, and the outbox has sent %d events", p.rounds, rows, events)
		}
		return nil
	})
}

// awaitRows waits until two queries have the same rows.
func (p *storedPipelines) awaitRows(query, wanted string) {
	want, err := p.postgres.Query(wanted)
	p.Check(err)
	harness.Retry(p.t, func() error {
		got, err := p.postgres.Query(query)
		if slices.Sort(got); err != nil || !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("%s returns %v (%v), want %v", query, got, err, want)
		}
		return nil
	})
}
