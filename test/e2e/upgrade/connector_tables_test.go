//go:build integration && connectors

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
)

// tablePipelines has what version 0.7 treats in another way: an Iceberg table with upserts and a dotted name, and sources that
// write two tables to one topic.
type tablePipelines struct {
	*pipelines
	mongo   *connecttest.MongoDB
	python  *icebergtest.PyIceberg
	lake    *icebergtest.Servers
	configs map[string]map[string]string
	rounds  int
}

// mixedTopics has the topic with two tables, by source.
var mixedTopics = map[string]string{
	"keyed": "keyed.keyed.______", "keyless": "keyless.keyless.______", "queried": "queried.items", "documents": "a_b_c",
}

var mixedTables = []string{"keyed.заказы", "keyed.товары", "keyless.заказы", "keyless.товары", "east.items", "west.items"}

func TestTasksMoveWithIcebergAndCollidingTables(t *testing.T) {
	if *release07 == "" {
		t.Fatal(`run this test with "make upgrade-connectors"`)
	}
	p := &tablePipelines{lake: icebergtest.StartServers(t), mongo: connecttest.StartMongoDB(t),
		python: icebergtest.StartPyIceberg(t)}
	p.pipelines = &pipelines{t: t, postgres: connecttest.StartPostgres(t), Cluster: harness.NewCluster(t, "../../../bin/gregor")}
	p.startNodes(*release07)
	p.create()
	for range 3 { // a file of deletes then names several data files
		p.changeAndCompare()
	}

	p.upgradeStopped()
	p.changeAndCompare()
	for source := range mixedTopics {
		p.awaitAlarm(source)
	}
	p.restartInTurn()
	for source := range mixedTopics {
		p.followRemedy(source)
	}
	p.copyAgain()
	const findNested = `result = catalog.table_exists(("lake", "raw", "orders"))`
	if p.python.Run(t, p.lake.Table("lake.none"), findNested) != false {
		t.Error("the sink has made a second table")
	}
	t.Logf("the Iceberg table equalled its source after each of %d rounds of changes", p.rounds)
}

func (p *tablePipelines) create() {
	p.postgres.Run("CREATE TABLE orders (id int PRIMARY KEY, n int)")
	for _, table := range mixedTables {
		schema, _, _ := strings.Cut(table, ".")
		constraint := "PRIMARY KEY"
		if schema == "keyless" {
			constraint = ""
		}
		p.postgres.Run(fmt.Sprintf("CREATE SCHEMA IF NOT EXISTS %s; CREATE TABLE %s (id int %s, v text)", schema, table, constraint))
		p.postgres.Run("ALTER TABLE " + table + " REPLICA IDENTITY FULL")
	}
	p.configs = map[string]map[string]string{
		"lake": {"connector.class": "IcebergSink", "topics": "public.public.orders", "iceberg.tables": "lake.raw.orders",
			"iceberg.tables.upsert-mode-enabled": "true", "iceberg.control.commit.interval-ms": "1000"},
		"queried": {"connector.class": "JdbcSourceConnector", "connection.user": "postgres", "topic.prefix": "queried.",
			"connection.url": fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/postgres", p.postgres.Port), "tasks.max": "2",
			"table.whitelist": "east.items,west.items", "mode": "incrementing", "incrementing.column.name": "id",
			"poll.interval.ms": "500"},
		"documents": {"connector.class": "MongoSourceConnector", "connection.uri": p.mongo.URI(), "topic.separator": "_",
			"startup.mode": "copy_existing"},
	}
	maps.Copy(p.configs["lake"], p.lake.Config())
	for _, schema := range []string{"public", "keyed", "keyless"} {
		p.configs[schema] = map[string]string{"connector.class": "PostgresConnector", "topic.prefix": schema,
			"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(p.postgres.Port), "database.user": "postgres",
			"database.dbname": "postgres", "schema.include.list": schema, "slot.name": schema, "publication.name": "of_" + schema}
	}
	p.Run("gregor topic create public.public.orders -p 2 -r 3")
	for _, topic := range mixedTopics {
		p.Run("gregor topic create %s -p 1 -r 3", topic)
	}
	for name, config := range p.configs {
		harness.Retry(p.t, func() error { return p.put(name, config) })
	}
}

func (p *tablePipelines) restartInTurn() {
	for i := range p.Nodes {
		p.replaceBinary(i, p.Binary)
		p.changeAndCompare()
	}
}

// changeAndCompare changes all tables, and waits until the changes have arrived.
func (p *tablePipelines) changeAndCompare() {
	p.rounds++
	p.postgres.Run(fmt.Sprintf(`UPDATE orders SET n = n + 1 WHERE id %% 50 = %[1]d;
		DELETE FROM orders WHERE id %% 50 = 25 + %[1]d;
		INSERT INTO orders SELECT %[1]d * 100 + i, 0 FROM generate_series(0, 99) i`, p.rounds))
	marks := []string{fmt.Sprintf("(first %d)", p.rounds), fmt.Sprintf("(second %d)", p.rounds)}
	for i, table := range mixedTables {
		p.postgres.Run(fmt.Sprintf("INSERT INTO %s VALUES (%d, '%s')", table, p.rounds, marks[i%2]))
	}
	for i, name := range [][2]string{{"a", "b_c"}, {"a_b", "c"}} {
		_, err := p.mongo.Database(name[0]).Collection(name[1]).InsertOne(p.t.Context(), bson.M{"v": marks[i]})
		p.Check(err)
	}
	for source, topic := range mixedTopics {
		harness.Retry(p.t, func() error {
			if text := fmt.Sprint(p.Read(topic)); !strings.Contains(text, marks[0]) || !strings.Contains(text, marks[1]) {
				return fmt.Errorf("%s lacks one of %v: %v", topic, marks, connecttest.Problems(p.url(source)))
			}
			return nil
		})
	}
	p.awaitOrders()
}

func (p *tablePipelines) awaitOrders() {
	want, err := p.postgres.Query("SELECT id, n FROM orders ORDER BY id")
	p.Check(err)
	table := p.lake.Table("lake.none") // only for the catalog
	const read = `name = ("lake", "raw.orders")
rows = catalog.load_table(name).scan().to_arrow().to_pylist() if catalog.table_exists(name) else []
result = " ".join("%d|%d" % row for row in sorted((r["id"], r["n"]) for r in rows))`
	harness.Retry(p.t, func() error {
		if got := p.python.Run(p.t, table, read); got != strings.Join(want, " ") {
			return fmt.Errorf("in round %d, the sink is %v, and its table has %v", p.rounds, connecttest.Problems(p.url("lake")), got)
		}
		return nil
	})
}

// alarms returns what a source says about its shared topic. That is a critical problem if rows replace each other, and otherwise a warning.
func (p *tablePipelines) alarms(source string) (texts []string, _ error) {
	var status struct {
		Tasks []struct {
			State              string
			Critical, Warnings []string
		}
	}
	if err := workertest.Call("GET", p.url(source)+"/status", nil, &status); err != nil {
		return nil, err
	}
	for _, task := range status.Tasks {
		if task.State != "RUNNING" {
			return nil, fmt.Errorf("%s is %v", source, connecttest.Problems(p.url(source)))
		}
		if source == "keyless" || source == "queried" {
			texts = append(texts, task.Warnings...)
		} else {
			texts = append(texts, task.Critical...)
		}
	}
	return slices.DeleteFunc(texts, func(text string) bool { return !strings.Contains(text, "to the topic "+mixedTopics[source]) }), nil
}

// awaitAlarm returns the latest alarm of a source that keeps running.
func (p *tablePipelines) awaitAlarm(source string) (text string) {
	harness.Retry(p.t, func() error {
		texts, err := p.alarms(source)
		if len(texts) == 0 {
			return cmp.Or(err, fmt.Errorf("%s does not report its shared topic", source))
		}
		text = texts[len(texts)-1]
		return nil
	})
	return text
}

func (p *tablePipelines) followRemedy(source string) {
	remedy, _, _ := strings.Cut(p.awaitAlarm(source), "; or,")
	maps.Copy(p.configs[source], connecttest.Settings(remedy))
	harness.Retry(p.t, func() error { return p.put(source, p.configs[source]) })
	harness.Retry(p.t, func() error {
		if problems := connecttest.Problems(p.url(source)); !maps.Equal(problems, map[string]string{"RUNNING": ""}) {
			return fmt.Errorf("after its remedy, %s is %v", source, problems)
		}
		texts, err := p.alarms(source)
		if len(texts) > 0 {
			return fmt.Errorf("after its remedy, %s says %q", source, texts)
		}
		return err
	})
}

// copyAgain follows the second step of a remedy, which fills the new topics.
func (p *tablePipelines) copyAgain() {
	var topics map[string]string
	p.Check(json.Unmarshal([]byte(p.configs["keyed"]["topic.table.map"]), &topics))
	p.Run("gregor connector snapshot keyed keyed.заказы keyed.товары --connect http://%s/connect", p.Nodes[0].HTTP)
	for table, own := range map[string]string{"keyed.заказы": "(first", "keyed.товары": "(second"} {
		p.Eventually("its new topic has the rows of "+table, func() bool {
			return strings.Count(fmt.Sprint(p.Read(topics[table])), own) >= p.rounds
		})
	}
}
