//go:build integration

package roundtrip

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/connector/icebergsink"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/registry"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

// trip is a running group.
type trip struct {
	*group
	*testing.T
	db                    *sql.DB
	broker, url, registry string
	cluster               *kadm.Client
	log                   *errorLog
	requests              int // of repairs
}

const deadLetters = "dead"

func (g *group) run(t *testing.T, results *tally) {
	defer func() {
		if t.Failed() {
			t.Logf("%s, lossless %t, Latin-1 %t, time zone %s, db.timezone %s", g.converter.class, g.lossless, g.latin, g.zone, g.ownZone)
		}
	}()
	r := &trip{group: g, T: t, db: g.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}}
	r.start()
	for _, table := range g.tables {
		r.execute(slices.Concat(table.Create, table.Rows)...)
	}
	if g.polled {
		r.poll()
	} else {
		r.follow()
	}
	r.write()
	refusals := append(r.log.refusals(), r.deadLetters()...)
	for _, table := range g.tables {
		r.judge(table, refusals, results)
	}
	if !t.Failed() {
		r.verifyCopies(refusals)
	}
}

func (r *trip) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *trip) execute(statements ...string) { r.Helper(); execute(r.T, r.db, statements...) }

// start starts a schema registry and a worker.
func (r *trip) start() {
	r.startRegistry()
	r.startWorker(func(*worker.Options) {})
}

func (r *trip) startRegistry() {
	schemas := registry.New(registry.Options{Client: kit.Clients(r.broker, nil), Logger: slog.New(slog.DiscardHandler)})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		schemas.Serve(w, request, request.URL.EscapedPath(), nil)
	}))
	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker), kgo.MetadataMinAge(20*time.Millisecond))
	r.check(err)
	r.Cleanup(func() {
		client.Close()
		web.Close()
		schemas.Close()
	})
	r.registry, r.cluster = web.URL, kadm.NewClient(client)
}

func (r *trip) startWorker(edit func(*worker.Options)) {
	r.url, _ = workertest.StartWith(r.T, r.broker, func(o *worker.Options) {
		o.Plugins = append(slices.Concat(jdbc.Plugins("1"), mysql.Plugins()), postgres.Plugin(), icebergsink.Plugin("1", memory.NewPool(1<<28)),
			queries.Plugin("1", 4<<30))
		o.Registry.URL = r.registry
		o.Logger = slog.New(slog.NewJSONHandler(r.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		o.Files = os.TempDir()
		o.ExactlyOnce, o.CommitInterval = true, 50*time.Millisecond
		edit(o)
	})
}

// connector creates a connector that skips bad records. Its options are the union of the maps.
func (r *trip) connector(name string, options ...map[string]string) {
	config := map[string]string{"errors.tolerance": "all"}
	for _, part := range []string{"key.converter", "value.converter"} {
		config[part] = r.converter.class
		if r.converter.class != "JsonConverter" {
			config[part+".schema.registry.url"] = r.registry
		}
		for key, value := range r.converter.options {
			config[part+"."+key] = value
		}
	}
	for _, more := range options {
		maps.Copy(config, more)
	}
	connecttest.Create(r.T, r.url, name, config)
}

// await waits for a connector to get somewhere. It fails the test if the connector fails.
func (r *trip) await(name string, done func() bool) {
	r.Helper()
	harness.Retry(r, func() error {
		if done() {
			return nil
		}
		var status struct {
			Tasks []struct{ State, Trace string }
		}
		_ = workertest.Call("GET", r.url+"/connectors/"+name+"/status", nil, &status) // a new connector has none
		stuck := fmt.Errorf("the connector %s is stuck: %v\n%s", name, status, r.log.tail())
		if len(status.Tasks) > 0 && status.Tasks[0].State == "FAILED" {
			return harness.Permanent(stuck)
		}
		return stuck
	})
}

// follow takes a snapshot, and then captures the changes. A row in a further table tells when each phase is over.
func (r *trip) follow() {
	r.execute("CREATE TABLE phases (n int PRIMARY KEY)", "INSERT INTO phases VALUES (1)")
	var asText []string
	for _, t := range r.tables {
		for _, name := range t.asText {
			asText = append(asText, `.*\.`+t.Name+`(_[a-z]+)?\.`+regexp.QuoteMeta(name))
		}
	}
	r.connector("source", r.capture(r.group), map[string]string{"topic.prefix": r.name, "errors.log.enable": "true", "column.text.list": strings.Join(asText, ",")})
	phases := r.name + "." + r.schema(r.group) + ".phases"
	reached := func(offset int64) func() bool {
		return func() bool {
			stable, _ := r.cluster.ListCommittedOffsets(r.Context(), phases)
			return stable[phases][0].Offset >= offset
		}
	}
	r.await("source", reached(2)) // a record and the end of its transaction
	for _, t := range r.tables {
		r.execute(t.Changes...)
	}
	r.execute("INSERT INTO phases VALUES (2)")
	r.await("source", reached(4))
}

// poll reads the tables with the JDBC source.
func (r *trip) poll() {
	var names []string
	for _, t := range r.tables {
		r.execute(t.Changes...)
		names = append(names, t.Name)
	}
	r.connector("source", r.login(r.group), map[string]string{
		"connector.class": "JdbcSourceConnector", "topic.prefix": r.name + ".", "table.whitelist": strings.Join(names, ","), "errors.log.enable": "true",
		"mode": "incrementing", "incrementing.column.name": "n", "batch.max.rows": strconv.Itoa(r.batchSize), "poll.interval.ms": "3600000",
		"db.timezone": r.ownZone, "precision.loss": "fail", "time.handling.mode": map[bool]string{false: "connect", true: "string"}[r.lossless],
	})
	r.await("source", func() bool {
		var stored struct {
			Offsets []struct{ Offset struct{ Incrementing int } }
		}
		r.check(workertest.Call("GET", r.url+"/connectors/source/offsets", nil, &stored))
		finished := 0
		for _, o := range stored.Offsets {
			if o.Offset.Incrementing == tables.Last {
				finished++
			}
		}
		return finished == len(r.tables)
	})
}

// tableName finds the name of a generated table in a topic.
var tableName = regexp.MustCompile(`\bt\d{5}`)

// write runs a sink for each mode until it has committed all records.
func (r *trip) write() {
	var ends kadm.ListedOffsets
	connecttest.Eventually(r.T, func() bool {
		stable, err := r.cluster.ListCommittedOffsets(r.Context())
		r.check(err)
		ends, err = r.cluster.ListEndOffsets(r.Context())
		r.check(err)
		open := false
		ends.Each(func(end kadm.ListedOffset) {
			open = open || tableName.MatchString(end.Topic) && stable[end.Topic][0].Offset != end.Offset
		})
		return !open
	}, "a transaction is still open")
	topics := map[string][]string{} // by mode
	for _, t := range r.tables {
		r.prepare(t)
		for topic, end := range ends {
			if tableName.FindString(topic) == t.Name && end[0].Offset > 0 {
				topics[t.mode] = append(topics[t.mode], topic)
			}
		}
	}
	for mode, list := range topics {
		r.connector(mode, r.login(r.group), r.sinkOptions(mode), map[string]string{"topics": strings.Join(list, ",")})
	}
	for mode, list := range topics {
		r.await(mode, func() bool {
			committed, _ := r.cluster.FetchOffsets(context.Background(), "connect-"+mode)
			return !slices.ContainsFunc(list, func(topic string) bool { return committed[topic][0].At < ends[topic][0].Offset-1 }) // a marker ends each topic
		})
	}
}

func (r *trip) sinkOptions(mode string) map[string]string {
	options := map[string]string{
		"connector.class": "JdbcSinkConnector", "insert.mode": mode, "table.name.format": r.copies() + ".${topic}", "batch.size": strconv.Itoa(r.batchSize),
		"db.timezone": r.ownZone, "precision.loss": "fail", "replace.null.with.default": "false",
		"errors.deadletterqueue.topic.name": deadLetters, "errors.deadletterqueue.topic.replication.factor": "1", "errors.deadletterqueue.context.headers.enable": "true",
		"transforms": "name", "transforms.name.type": "org.apache.kafka.connect.transforms.RegexRouter", "transforms.name.regex": `.*\.(t\d+).*`, "transforms.name.replacement": "$1",
	}
	switch {
	case mode == "insert":
	case r.polled:
		options["pk.mode"], options["pk.fields"] = "record_value", "n"
	default:
		options["pk.mode"], options["delete.enabled"] = "record_key", "true"
	}
	if mode == "create" {
		options["insert.mode"], options["auto.create"] = "upsert", "true"
		if r.database() != tables.PostgreSQL { // a TIMESTAMP becomes a DATETIME in this zone
			options["db.timezone"] = "UTC"
		}
	}
	return options
}

// uncaptured reports whether the records lack a column, because PostgreSQL does not log generated columns.
func (r *trip) uncaptured(c tables.Column) bool {
	return c.Generated != "" && !r.polled && r.database() == tables.PostgreSQL
}

// prepare creates the copy of a table, unless the sink does. For updates, it also fills in the keys.
func (r *trip) prepare(t *table) {
	if t.mode == "create" {
		return
	}
	target, name := *t.Table, r.copies()+"."+t.Name
	target.Columns = slices.DeleteFunc(slices.Clone(t.Columns), r.uncaptured)
	if r.polled {
		target.Key = []string{"n"}
	}
	var key []string
	for i, c := range target.Columns {
		if slices.Contains(target.Key, c.Name) {
			key = append(key, t.Database.Quote(c.Name))
		} else if t.mode == "update" {
			target.Columns[i].NotNull = false
		}
	}
	r.execute(target.Target(name))
	for _, c := range t.Columns {
		if r.uncaptured(c) {
			r.execute(fmt.Sprintf("ALTER TABLE %s ADD %s %s %s", name, t.Database.Quote(c.Name), c.SQL, c.Generated))
		}
	}
	if t.mode == "update" {
		r.execute(fmt.Sprintf("INSERT INTO %s (%s) SELECT %[2]s FROM %s", name, strings.Join(key, ", "), t.Name))
	}
}
