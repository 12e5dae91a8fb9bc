//go:build integration

// Package lake copies database tables into Iceberg tables with the real program, and lets PyIceberg judge the copies.
// "make iceberg-kills" runs its tests.
package lake

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	gregor   = flag.String("gregor", "../../../../bin/gregor", "path to the gregor binary")
	duration = flag.Duration("duration", 20*time.Second, "how long to inject faults, at least")
	seed     = flag.Uint64("seed", 0, "random seed for changes and faults; 0 picks one")
)

const (
	avro    = " key.converter=Avro value.converter=Avro "
	upserts = " connector.class=IcebergSink iceberg.tables.upsert-mode-enabled=true iceberg.control.commit.interval-ms=1000 "
)

// lake is a node whose sink is called lake.
type lake struct {
	*harness.Cluster
	node    *harness.Node
	dir     string // which connectors may use
	judge   *icebergtest.PyIceberg
	options map[string]string // by connector
}

func startLake(t *testing.T, judge *icebergtest.PyIceberg) *lake {
	l := &lake{Cluster: harness.NewCluster(t, *gregor), dir: t.TempDir(), judge: judge, options: map[string]string{}}
	l.node = l.Add("--set", "connector.files.dir="+l.dir, "--set", "group.initial.rebalance.delay.ms=0").Start()
	l.Env = []string{"GREGOR_CONNECT=http://" + l.node.HTTP + "/connect", "GREGOR_REGISTRY=http://" + l.node.HTTP + "/registry"}
	return l
}

// set creates a connector, or gives it more options.
func (l *lake) set(connector, options string) {
	l.Helper()
	l.options[connector] += " " + options
	l.Run("gregor connector create --replace name=%s %s", connector, l.options[connector])
}

func (l *lake) status(connector string) string {
	_, text := l.node.Get("/connect/connectors/" + connector + "/status")
	return text
}

// shows waits until a connector's status has words, and returns it as the user sees it.
func (l *lake) shows(connector, words string) string {
	l.Helper()
	harness.Retry(l.T, func() error {
		if status := l.status(connector); !strings.Contains(status, words) {
			return fmt.Errorf("want %q in %s", words, status)
		}
		return nil
	})
	printed, _ := l.Try("gregor connector status " + connector)
	return printed
}

func (l *lake) expectCalm() {
	l.Helper()
	if status := l.status("lake"); strings.Contains(status, "FAILED") || strings.Contains(status, "warnings") {
		l.Fatalf("a problem although nothing is wrong: %s", status)
	}
}

// awaitRows waits until a table has rows, which are sorted, and look like "id:v id:v".
func (l *lake) awaitRows(table icebergtest.Table, want string) {
	l.Helper()
	const read = `result = table and " ".join(sorted(f"{r['id']}:{r['v']}" for r in table.scan().to_arrow().to_pylist()))`
	l.Check(harness.AwaitEvery(l.Context(), time.Second, harness.Patience, func() error {
		if got := l.judge.Run(l.T, table, read); got != want {
			return fmt.Errorf("PyIceberg finds %.200q, want %.200q: %s", got, want, l.status("lake"))
		}
		return nil
	}))
}

func catalogOptions(servers *icebergtest.Servers) (options string) {
	for name, value := range servers.Config() {
		options += " " + name + "=" + value
	}
	return options
}

func postgresOptions(p *connecttest.Postgres, database string) string {
	return fmt.Sprintf("connector.class=PostgresConnector database.hostname=127.0.0.1 database.port=%d database.user=postgres "+
		"database.dbname=%s slot.name=%[2]s", p.Port, database) + avro
}
