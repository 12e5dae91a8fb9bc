//go:build integration && connectors

package main

import (
	"flag"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
)

// pipelines copies a table of PostgreSQL and one of MySQL into PostgreSQL, by capture and by queries.
type pipelines struct {
	*harness.Cluster
	t        *testing.T
	postgres *connecttest.Postgres
	mysql    *connecttest.MariaDB
	rows     atomic.Int64 // in each table
}

var (
	release06 = flag.String("release-0.6", "", "path of the binary of version 0.6")
	release07 = flag.String("release-0.7", "", "path of the binary of version 0.7")
)

func TestTasksMoveToTheNewVersionAndBack(t *testing.T) {
	if *previous == "" {
		t.Fatal(`run this test with "make upgrade-connectors"`)
	}
	moveTasks(t, *previous, "", func(p *pipelines) {
		p.restartAll(p.Binary)
		p.restartAll(*previous)
	})
}

func TestTasksMoveFromAStoppedCluster(t *testing.T) {
	if *release06 == "" {
		t.Fatal(`run this test with "make upgrade-connectors"`)
	}
	// Version 0.6 ignores both parameters, so the source reads public.t.
	moveTasks(t, *release06, "?options=-c%20search_path=stage&sslkey=missing.p12", func(p *pipelines) {
		p.upgradeStopped()
		p.awaitStatus("queried", "options.search_path has no effect")
		p.awaitStatus("queried", "connects without a parameter")
	})
}

// moveTasks starts the pipelines on a release, and replaces its nodes. The parameters are for the URL of the source that queries.
func moveTasks(t *testing.T, release, parameters string, upgrade func(*pipelines)) {
	p := &pipelines{Cluster: harness.NewCluster(t, "../../../bin/gregor"), t: t,
		postgres: connecttest.StartPostgres(t), mysql: connecttest.StartMySQL(t)}
	p.mysql.Restart("--gtid-mode=OFF") // such a position gains a field
	p.startNodes(release)
	p.createConnectors(parameters)
	stopWriting := p.keepWriting()
	defer stopWriting()
	p.awaitCopies()

	upgrade(p)
	stopWriting()
	p.awaitCopies()
	t.Logf("each of three copies has all %d rows", p.rows.Load())
}

func (p *pipelines) startNodes(release string) {
	for i := range 3 {
		n := p.Add()
		if i > 0 {
			n.Flags = append(n.Flags, "--join", p.Nodes[0].Address)
		}
		n.Binary = release
		n.Start()
	}
	p.AwaitHealthy()
}

func (p *pipelines) upgradeStopped() {
	c := oldCluster{Cluster: p.Cluster}
	c.stopAll()
	c.startUpgraded(p.Nodes...)
	p.Settle()
}

func (p *pipelines) url(name string) string {
	return "http://" + p.Nodes[0].HTTP + "/connect/connectors/" + name
}

func (p *pipelines) put(name string, config map[string]string) error {
	config = maps.Clone(config)
	config["key.converter"], config["value.converter"] = "JsonConverter", "JsonConverter"
	return connecttest.Call("PUT", p.url(name)+"/config", config)
}

func (p *pipelines) sink(url, topic, table string) map[string]string {
	return map[string]string{"connector.class": "JdbcSinkConnector", "connection.url": url, "connection.user": "postgres", "topics": topic,
		"table.name.format": table, "auto.create": "true", "insert.mode": "upsert", "pk.mode": "record_value", "pk.fields": "id"}
}

var copies = map[string]string{"from_postgres": "p.public.t", "from_mysql": "m.test.t", "from_queries": "q.t"}

func (p *pipelines) createConnectors(parameters string) {
	p.postgres.Run("CREATE TABLE t (id int PRIMARY KEY); CREATE SCHEMA stage; CREATE TABLE stage.t (id int PRIMARY KEY)")
	p.mysql.Run("CREATE TABLE t (id int PRIMARY KEY)")
	url := fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/postgres", p.postgres.Port)
	configs := map[string]map[string]string{
		"postgres": {"connector.class": "PostgresConnector", "topic.prefix": "p", "table.include.list": "public.t", "database.dbname": "postgres",
			"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(p.postgres.Port), "database.user": "postgres",
			"publication.autocreate.mode": "filtered"},
		"mysql": {"connector.class": "MySqlConnector", "topic.prefix": "m", "table.include.list": "test.t",
			"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(p.mysql.Port), "database.user": "root"},
		"queried": {"connector.class": "JdbcSourceConnector", "connection.url": url + parameters,
			"connection.user": "postgres", "query": "SELECT id FROM t", "topic.prefix": "q.t", "mode": "incrementing",
			"incrementing.column.name": "id", "poll.interval.ms": "200"},
	}
	for table, topic := range copies {
		p.Run("gregor topic create %s -p 2 -r 3", topic)
		configs[table] = p.sink(url, topic, table)
	}
	for name, config := range configs {
		harness.Retry(p.t, func() error { return p.put(name, config) })
	}
}

func (p *pipelines) keepWriting() (stop func()) {
	var isStopped atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; !isStopped.Load(); time.Sleep(100 * time.Millisecond) {
			for _, query := range []func(string) ([]string, error){p.postgres.Query, p.mysql.Query} {
				if _, err := query(fmt.Sprintf("INSERT INTO t VALUES (%d)", p.rows.Load()+1)); err != nil {
					p.t.Error(err)
					return
				}
			}
			p.rows.Add(1)
		}
	})
	return func() {
		isStopped.Store(true)
		writer.Wait()
	}
}

func (p *pipelines) restart(i int, binary string) {
	p.replaceBinary(i, binary)
	p.awaitCopies()
}

func (p *pipelines) replaceBinary(i int, binary string) {
	p.Nodes[i].Stop()
	p.Nodes[i].Binary = binary
	p.Nodes[i].Start()
	p.Settle()
}

func (p *pipelines) restartAll(binary string) {
	for i := range p.Nodes {
		p.restart(i, binary)
	}
}

// awaitCopies waits for all rows that have been written so far.
func (p *pipelines) awaitCopies() {
	want := fmt.Sprint(max(p.rows.Load(), 1))
	for table := range copies {
		harness.Retry(p.t, func() error {
			if got, err := p.postgres.Query("SELECT count(*) FROM " + table + " WHERE id <= " + want); err != nil || got[0] != want {
				return fmt.Errorf("%s has %v of %s rows: %v", table, got, want, err)
			}
			return nil
		})
	}
}

func (p *pipelines) awaitStatus(name, text string) {
	harness.Retry(p.t, func() error {
		var status any
		if err := workertest.Call("GET", p.url(name)+"/status", nil, &status); !strings.Contains(fmt.Sprint(status), text) {
			return fmt.Errorf("the status lacks %q: %v %v", text, status, err)
		}
		return nil
	})
}
