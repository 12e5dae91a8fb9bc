//go:build integration

package roundtrip

// These tests do not know which pipelines are right. They compare each Iceberg table with its source, and demand a message if and
// only if the two differ. Then they do what the message says, after which the table must be right.

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mongodb"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/laketest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/test/harness"
)

var wholeMatrix = flag.Bool("matrix", false, "send each pipeline to an Iceberg table with every converter, and not just with one")

const (
	pipelinesAtOnce = 5 // PostgreSQL has ten slots, and a snapshot takes a second one
	lastName        = "the last row"
)

// finalColumns has the sorted values of the source after its changes. NULL is empty.
var finalColumns = map[string][]string{"name": {"moved", lastName, "updated"}, "state": {"", "old", "old"}}

func TestUpsertMatrixPostgreSQL(t *testing.T) { t.Parallel(); crossSQL(t, startPostgres(t)) }
func TestUpsertMatrixMySQL(t *testing.T)      { t.Parallel(); crossSQL(t, startMySQL(t)) }

func crossSQL(t *testing.T, s server) {
	all := slices.Concat(cross("sound", soundFormats, slices.Concat(usualVariations, sqlVariations)),
		cross("lossy", lossyFormats, usualVariations), cross("opaque", opaqueFormats, usualVariations[:1]))
	eachSQLPipeline(t, s, all)
}

func eachSQLPipeline(t *testing.T, s server, all []variation) {
	eachPipeline(t, all, func(u *upsertTrip) {
		u.server = s
		u.db = s.create(u.T, u.group)
		u.execute("CREATE TABLE items (id int PRIMARY KEY, name text, secret text, state varchar(9) DEFAULT 'new')",
			"INSERT INTO items VALUES (1, 'first', 'a', 'old'), (2, 'deleted', 'b', 'old'), (3, 'moved', 'c', 'old')")
		if u.want.hasOtherTable {
			u.allowAnySchema()
			u.execute("CREATE TABLE others (id int PRIMARY KEY, name text, secret text, state varchar(9) DEFAULT 'new')",
				"INSERT INTO others VALUES (1, 'other', 'e', 'old'), (7, 'other', 'f', 'old')")
		}
		source := s.capture(u.group)
		if u.want.hasCustomKey {
			u.execute("ALTER TABLE items ADD kind int NOT NULL DEFAULT 1")
			if source["slot.name"] != "" {
				u.execute("ALTER TABLE items REPLICA IDENTITY FULL")
			}
		}
		if source["slot.name"] == "" {
			source["database.server.id"] = strings.TrimPrefix(u.name, "upserts")
		}
		u.begin(source)
		u.execute("UPDATE items SET name = 'updated' WHERE id = 1", "DELETE FROM items WHERE id = 2",
			"UPDATE items SET id = 4 WHERE id = 3",
			"INSERT INTO items (id, name, secret, state) VALUES (5, '"+lastName+"', 'd', NULL)")
	})
}

func TestUpsertMatrixMongoDB(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	m := connecttest.StartMongoDB(t)
	eachPipeline(t, cross("sound", mongoFormats, mongoVariations), func(u *upsertTrip) {
		items := m.Database(u.name).Collection("items")
		must := func(_ any, err error) { u.check(err) }
		for id, name := range []string{"first", "deleted", "moved"} {
			must(items.InsertOne(u.Context(), object{"_id": id, "name": name, "secret": "a", "state": "old"}))
		}
		u.allowAnySchema()
		u.begin(map[string]string{"connector.class": "MongoSourceConnector", "connection.uri": m.URI(), "database": u.name,
			"startup.mode": "copy_existing", "poll.await.time.ms": "200"})
		must(items.UpdateByID(u.Context(), 0, object{"$set": object{"name": "updated"}}))
		must(items.DeleteOne(u.Context(), object{"_id": 1}))
		must(items.InsertOne(u.Context(), object{"_id": 5, "name": lastName, "secret": "d", "state": nil}))
	})
}

func TestUpsertMatrixJDBC(t *testing.T) {
	t.Parallel()
	s := startPostgres(t)
	polled := variation{name: "polled", source: "topic.prefix=db. value.converter=Avro" + transforms("ValueToKey fields=id"),
		sink: "value.converter=Avro"}
	eachPipeline(t, []variation{polled}, func(u *upsertTrip) {
		u.server = s
		u.db = s.create(u.T, u.group)
		u.execute("CREATE TABLE items (id int PRIMARY KEY, name text, secret text, state text)", "INSERT INTO items VALUES "+
			"(1, 'updated', 'a', 'old'), (2, 'deleted', 'b', 'old'), (3, 'moved', 'c', 'old'), (5, '"+lastName+"', 'd', NULL)")
		source := s.login(u.group)
		maps.Copy(source, map[string]string{"connector.class": "JdbcSourceConnector", "mode": "bulk",
			"poll.interval.ms": "600000"})
		u.begin(source)
		u.execute("DELETE FROM items WHERE id = 2")
	})
}

// upsertTrip is a source, and a sink that keeps a copy of its table "items".
type upsertTrip struct {
	*trip
	want    variation
	dir     string
	configs map[string]map[string]string // by connector
}

func eachPipeline(t *testing.T, all []variation, change func(*upsertTrip)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, pipelinesAtOnce)
	for i, v := range all {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(v.name, func(t *testing.T) {
				u := &upsertTrip{want: v, dir: t.TempDir()}
				g := &group{name: fmt.Sprint("upserts", 100+i), zone: "UTC"}
				u.trip = &trip{group: g, T: t, broker: gregortest.Start(t).Addr(), log: &errorLog{}}
				u.startRegistry()
				change(u)
				if v.react != nil {
					v.react(u)
					return
				}
				u.judgeAndRemedy()
				if v.abandons != "" {
					u.abandon()
				}
			})
		})
	}
	running.Wait()
}

// begin starts a worker with a node's defaults, and waits until the source has copied the first rows.
func (u *upsertTrip) begin(source map[string]string) {
	u.startWorker(func(o *worker.Options) {
		o.Plugins, o.Registry.URL = append(o.Plugins, mongodb.Plugins("1")...), u.registry
		o.Defaults["key.converter.schemas.enable"], o.Defaults["value.converter.schemas.enable"] = "false", "false"
	})
	u.configs = map[string]map[string]string{"source": source, "sink": {"connector.class": "IcebergSink",
		"iceberg.catalog.warehouse": u.dir, "iceberg.tables.upsert-mode-enabled": "true",
		"iceberg.control.commit.interval-ms": "1000"}}
	u.set("source", "topic.prefix=db "+u.want.source)
	u.set("sink", u.want.sink)
	u.apply("source")
	if !u.want.fails {
		u.useNewTopic()
		u.apply("sink")
	}
}

func (u *upsertTrip) allowAnySchema() {
	u.check(connecttest.Call("PUT", u.registry+"/config", map[string]string{"compatibility": "NONE"}))
}

func (u *upsertTrip) set(connector, settings string) {
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(strings.Trim(setting, "'"), "=")
		u.configs[connector][name] = value
	}
	if u.configs[connector]["key.converter"] == "" {
		delete(u.configs[connector], "key.converter")
	}
}

func (u *upsertTrip) apply(connector string) {
	connecttest.Create(u.T, u.url, connector, u.configs[connector])
}

func (u *upsertTrip) useNewTopic() {
	u.await("source", func() bool {
		topics, _ := u.cluster.ListTopics(u.Context()) // await tries again
		for name := range topics {
			if strings.HasPrefix(name, u.configs["source"]["topic.prefix"]) && strings.HasSuffix(name, "items") {
				u.configs["sink"]["topics"] = name
				return true
			}
		}
		return false
	})
}

// told returns what a connector's status complains of, and its table.
func (u *upsertTrip) told(connector string) (message string, hasFailed bool, table host.TableStatus) {
	var status struct {
		Tasks []struct {
			State, Trace       string
			Warnings, Critical []string
			Tables             []host.TableStatus
		}
	}
	_ = workertest.Call("GET", u.url+"/connectors/"+connector+"/status", nil, &status) // a new connector has none
	for _, task := range status.Tasks {
		message, hasFailed = task.Trace+strings.Join(append(task.Critical, task.Warnings...), "\n"), task.State == "FAILED"
		if len(task.Tables) > 0 {
			table = task.Tables[0]
		}
	}
	return message, hasFailed, table
}

// lastOffset waits for the record of the last row.
func (u *upsertTrip) lastOffset(topic string) (offset int64) {
	client, err := kgo.NewClient(kgo.SeedBrokers(u.broker), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	u.check(err)
	defer client.Close()
	u.await("source", func() bool {
		ctx, cancel := context.WithTimeout(u.Context(), time.Second)
		defer cancel()
		return slices.ContainsFunc(client.PollFetches(ctx).Records(), func(r *kgo.Record) bool {
			offset = r.Offset
			return bytes.Contains(r.Value, []byte(lastName))
		})
	})
	return offset
}

func (u *upsertTrip) compareTable(table host.TableStatus) error {
	for column, want := range finalColumns {
		if got, err := laketest.Column(u.Context(), u.dir, table.Table, u.want.prefix+column); !slices.Equal(got, want) {
			return fmt.Errorf("the column %s has %q (%v), want %q", column, got, err, want)
		}
	}
	secrets, _ := laketest.Column(u.Context(), u.dir, table.Table, u.want.prefix+"secret") // it may be gone
	if isHidden := strings.Join(secrets, "") == ""; isHidden != u.want.hidesSecret {
		return fmt.Errorf("the secrets are %q", secrets)
	}
	return nil
}

// outcome returns "" for a right table, and the message for a wrong one. It does not accept an earlier message.
func (u *upsertTrip) outcome(earlier string) (message string, hasFailed bool) {
	topic := u.configs["sink"]["topics"]
	last := u.lastOffset(topic)
	harness.Retry(u, func() error {
		offsets, _ := u.cluster.FetchOffsets(u.Context(), "connect-sink") // without any, the sink is behind
		var table host.TableStatus
		message, hasFailed, table = u.told("sink")
		switch {
		case message != "" && message == earlier:
			return fmt.Errorf("the remedy has not ended the problem: %s", message)
		case hasFailed:
			return nil
		case offsets[topic][0].At <= last || table.Topic != topic || table.Rows == 0:
			return fmt.Errorf("the sink is behind: %+v %s\n%s", table, message, u.log.tail())
		}
		if strings.Contains(fmt.Sprint(table.Notes), "message.key.columns") {
			return errors.New("the source has not checked the key")
		}
		difference := u.compareTable(table)
		if difference != nil && message == "" {
			return fmt.Errorf("the table is wrong in silence: %w", difference)
		}
		if difference == nil && message != "" {
			return fmt.Errorf("a right table has a warning: %s", message)
		}
		return nil
	})
	return message, hasFailed
}

func (u *upsertTrip) judgeAndRemedy() {
	if u.want.fails {
		harness.Retry(u, func() error {
			if _, hasFailed, _ := u.told("source"); !hasFailed {
				return errors.New("the source has not failed")
			}
			return nil
		})
		return
	}
	message, hasFailed := u.outcome("")
	if hasFailed { // a sink that cannot read the records knows nothing of further flaws
		u.obey(message)
		message, _ = u.outcome(message)
	}
	if message != "" {
		u.obey(message)
		message, _ = u.outcome(message)
	}
	if message != "" {
		u.Fatalf("after the remedy: %s", message)
	}
}

var (
	printedSettings = regexp.MustCompile(`set ((?:\S+=\S* )+)on the (source and the sink|source|sink)`)
	printedCommand  = regexp.MustCompile(`run "gregor connector ([^"]*)"`)
)

func (u *upsertTrip) obey(message string) {
	u.Log(message)
	source := maps.Clone(u.configs["source"])
	for _, match := range printedSettings.FindAllStringSubmatch(message, -1) {
		for connector := range strings.SplitSeq(match[2], " and the ") {
			u.set(connector, match[1])
		}
	}
	if strings.Contains(message, "a new topic.prefix") {
		u.set("source", "topic.prefix=new")
	}
	if strings.Contains(message, "remove the transformation that changes the keys") {
		u.set("source", "transforms=t0")
	}
	if strings.Contains(message, "remove any transformation that renames the envelope") {
		u.set("sink", "transforms=")
	}
	if strings.Contains(message, "name the primary key") {
		u.set("source", "message.key.columns=.*items:id")
	}
	if strings.Contains(message, "give each table a topic of its own") {
		u.set("source", "transforms=")
	}
	if strings.Contains(message, "use a source for change data capture") {
		u.configs["source"] = u.capture(u.group)
		u.set("source", "topic.prefix=new value.converter=Avro")
	}
	if !maps.Equal(source, u.configs["source"]) {
		u.apply("source")
	}
	u.useNewTopic()
	u.apply("sink")
	if match := printedCommand.FindStringSubmatch(message); match != nil {
		u.awaitAnswer("source/status", "earlier settings", true)
		u.runPrinted(match[1] + " --yes")
		u.awaitAnswer("source/status", "earlier settings", false)
		u.awaitAnswer("source/verifications", "[sink]", true) // as not checked
	}
}

// awaitAnswer waits until a resource of a connector has a text, or lacks it.
func (u *upsertTrip) awaitAnswer(path, text string, want bool) {
	harness.Retry(u, func() error {
		var answer any
		err := workertest.Call("GET", u.url+"/connectors/"+path, nil, &answer)
		if err == nil && strings.Contains(fmt.Sprint(answer), text) != want {
			return fmt.Errorf("got %v, want %q in it: %t", answer, text, want)
		}
		return err
	})
}

// abandon changes the source so that it no longer feeds the table.
func (u *upsertTrip) abandon() {
	const note = "it gets no more changes"
	u.awaitAnswer("sink/status", note, false)
	table := strings.TrimPrefix(u.configs["sink"]["topics"], "db.")
	u.execute("CREATE TABLE others (id int PRIMARY KEY)")
	u.set("source", strings.ReplaceAll(u.want.abandons, "TABLE", table))
	u.apply("source")
	id := 10
	u.await("source", func() bool {
		id++
		u.execute(fmt.Sprintf("INSERT INTO items (id) VALUES (%d)", id))
		_, _, status := u.told("sink")
		return strings.Contains(fmt.Sprint(status.Notes), note)
	})
}
