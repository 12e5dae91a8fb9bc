//go:build integration

package roundtrip

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// signalRun is a source with both channels, which has skipped the rows of the tables a1, a2 and b.
type signalRun struct {
	*snapshotRun
	log  *connecttest.Log
	seen int // how many snapshots of the queue the test has checked
}

func TestSignals(t *testing.T) {
	for name, start := range map[string]func(*testing.T) server{"postgres": startPostgres, "mariadb": startMariaDB, "mysql": startMySQL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startSignalRun(t, start(t))
			r.byTable()
			if name == "postgres" { // the rest does not depend on the database
				r.refusals()
				r.pauses()
				r.byTopic()
			}
		})
	}
}

func startSignalRun(t *testing.T, s server) *signalRun {
	g := &group{server: s, name: "shop", zone: "UTC"}
	r := &signalRun{snapshotRun: &snapshotRun{T: t, db: s.create(t, g), broker: gregortest.Start(t).Addr(), schema: s.schema(g)}}
	for _, table := range []string{"a1", "a2", "b"} {
		execute(t, r.db, "CREATE TABLE "+table+" (n int PRIMARY KEY)", "INSERT INTO "+table+" VALUES (0), (1), (2)")
	}
	execute(t, r.db, "CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32) NOT NULL, data varchar(2048))")
	config := s.capture(g)
	maps.Copy(config, map[string]string{
		"topic.prefix": "db", "snapshot.mode": "no_data", "table.include.list": `.*\.(a.|b)`, "column.include.list": `.*\.n`,
		"signal.enabled.channels": "source,kafka", "signal.data.collection": r.schema + ".signals",
		"key.converter": "JsonConverter", "value.converter": "JsonConverter",
	})
	r.url, r.log = connecttest.StartLogged(t, r.broker, append(mysql.Plugins(), postgres.Plugin())...)
	connecttest.Create(t, r.url, "shop", config)
	r.request("b") // once that is done, the source follows the log
	r.expect("b done 3")
	return r
}

// insert inserts signals in one statement. Each is a type and data, in which @ stands for the schema.
func (r *signalRun) insert(signals ...string) {
	r.Helper()
	var rows []string
	for i, s := range signals {
		kind, data, _ := strings.Cut(strings.ReplaceAll(s, "@", r.schema), " ")
		rows = append(rows, fmt.Sprintf("('%d-%d', '%s', NULLIF('%s', ''))", r.seen, i, kind, data))
	}
	execute(r.T, r.db, "DELETE FROM signals", "INSERT INTO signals VALUES "+strings.Join(rows, ", "))
}

func executing(collections string) string {
	return `execute-snapshot {"data-collections": [` + collections + `]}`
}

// expect waits until the queue has just these further snapshots. Each is a table and a state, followed by the number of rows or
// a part of the error.
func (r *signalRun) expect(want ...string) {
	r.Helper()
	var queue []incremental.Snapshot
	connecttest.Eventually(r, func() bool {
		r.call("GET", "/snapshots", nil, &queue)
		queue = queue[r.seen:]
		isSettled := func(n incremental.Snapshot, want string) bool {
			return n.State.Ended() || strings.Contains(want, string(n.State))
		}
		return len(queue) > len(want) || slices.EqualFunc(queue, want, isSettled)
	}, fmt.Sprintf("the queue does not get %q", want))
	matches := func(n incremental.Snapshot, want string) bool {
		parts := strings.SplitN(want, " ", 3)
		return strings.HasSuffix(n.Table, parts[0]) && string(n.State) == parts[1] && strings.Contains(fmt.Sprint(n.Rows, n.Error), parts[2])
	}
	if !slices.EqualFunc(queue, want, matches) {
		r.Fatalf("got %+v, want %q", queue, want)
	}
	r.seen += len(want)
}

// whileStopped calls a function between the end of a task and the start of the next.
func (r *signalRun) whileStopped(f func()) {
	r.call("PUT", "/stop", nil, nil)
	connecttest.Eventually(r, func() bool {
		var status struct{ Tasks []any }
		return workertest.Call("GET", r.url+"/connectors/shop/status", nil, &status) == nil && len(status.Tasks) == 0
	}, "the source does not stop")
	f()
	r.call("PUT", "/resume", nil, nil)
}

func (r *signalRun) byTable() {
	r.insert(`log {"message": "hello"}`, "snapshot-window-open", executing(`"@.a.*", "@.a1"`))
	r.expect("a1 done 3", "a2 done 3")
	connecttest.ExpectRows(r, r.broker, "db."+r.schema+".a1", 3)
	if !r.log.Has("log signal.*hello") {
		r.Error("the log signal was not logged")
	}
	r.whileStopped(func() {
		execute(r.T, r.db, "UPDATE signals SET id = CONCAT('x', id)")
		r.insert(executing(`"@.a1", "@.b"`), `stop-snapshot {"data-collections": [".*a."], "type": "INCREMENTAL"}`)
	})
	r.expect("a1 cancelled 0", "b done 3")
}

func (r *signalRun) refusals() {
	with := func(more string) string { return `execute-snapshot {"data-collections": ["@.b"], ` + more + "}" }
	r.insert(with(`"type": "blocking"`), with(`"surrogate-key": "n"`), with(`"additional-conditions": [{"filter": "n > 1"}]`),
		with(`"filter": "n > 1"`), executing(`"b", "(", "\"@\".\"b\""`), executing(""), "execute-snapshot {", "execute")
	r.expect("b failed blocking", "b failed surrogate-key", "b failed additional-conditions", `(none) failed unknown field "filter"`,
		"b failed no table", "( failed regexp", "b done 3",
		"(none) failed data-collections", "(none) failed invalid", "(none) failed unknown type")
}

func (r *signalRun) pauses() {
	awaitPause := func() {
		connecttest.Eventually(r, func() bool {
			var status any
			r.call("GET", "/status", nil, &status)
			return strings.Contains(fmt.Sprint(status), "paused until")
		}, "the status does not show the pause")
	}
	r.insert(executing(`"@.a1"`), "pause-snapshot", executing(`"@.a2"`))
	awaitPause()
	r.whileStopped(func() {})
	awaitPause()
	r.expect("a1 waiting 0", "a2 waiting 0")
	r.seen -= 2
	r.insert("resume-snapshot")
	r.expect("a1 done 3", "a2 done 3")
	r.insert(executing(`"@.a1"`), "pause-snapshot", "stop-snapshot", executing(`"@.a2"`))
	r.expect("a1 cancelled 0", "a2 done 3")
}

func (r *signalRun) byTopic() {
	const topic = "db-signal"
	// withClient gives each step a new client, because one does not follow a topic that was replaced.
	withClient := func(f func(*kgo.Client, *kadm.Client) error) {
		r.Helper()
		client, err := kgo.NewClient(kgo.SeedBrokers(r.broker), kgo.DefaultProduceTopic(topic))
		if err == nil {
			defer client.Close()
			err = f(client, kadm.NewClient(client))
		}
		if err != nil {
			r.Fatal(err)
		}
	}
	create := func() {
		withClient(func(_ *kgo.Client, cluster *kadm.Client) error {
			_, _ = cluster.DeleteTopic(r.Context(), topic)
			_, err := cluster.CreateTopic(r.Context(), 3, 1, nil, topic)
			return err
		})
	}
	send := func(key, table string) {
		value := fmt.Sprintf(`{"type": "execute-snapshot", "data": {"data-collections": ["%s.%s"]}}`, r.schema, table)
		withClient(func(client *kgo.Client, _ *kadm.Client) error {
			return client.ProduceSync(r.Context(), kgo.KeyStringRecord(key, value)).FirstErr()
		})
	}
	create()
	send("other", "a1")
	send("db", "b")
	r.expect("b done 3")
	r.whileStopped(func() { send("db", "a1") })
	r.expect("a1 done 3")
	create()
	send("db", "a2")
	r.expect("a2 done 3")
	r.whileStopped(func() { // the new topic is longer than the old one
		create()
		send("db", "a1")
		send("db", `\`)
	})
	r.expect("a1 done 3", "(none) failed not JSON")
	r.whileStopped(func() {
		send("db", "b")
		withClient(func(_ *kgo.Client, cluster *kadm.Client) error {
			ends, err := cluster.ListEndOffsets(r.Context(), topic)
			if err == nil {
				_, err = cluster.DeleteRecords(r.Context(), ends.Offsets())
			}
			return err
		})
	})
	r.expect("(none) failed deleted before")
}
