//go:build integration

package roundtrip

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/connector/redis"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/laketest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/test/harness"
)

const wholeTopic = "db.public.items"

// wholeCopies is a source, and sinks that have only connection settings.
type wholeCopies struct {
	*trip
	sinks map[string]*wholeCopy
}

type wholeCopy struct {
	config map[string]string
	names  func() []string
	empty  func() // nil if the remedy is a new table
}

func startWholeCopies(t *testing.T, s server, name string) *wholeCopies {
	broker := gregortest.Start(t, gregortest.With("log.cleaner.backoff.ms", "10"))
	w := &wholeCopies{trip: &trip{group: &group{name: name, zone: "UTC"}, T: t, broker: broker.Addr(), log: &errorLog{}}}
	w.server, w.db = s, s.create(t, w.group)
	w.startRegistry()
	w.startWorker(func(o *worker.Options) {
		o.Plugins = append(o.Plugins, redis.Plugin("1"))
		o.Defaults["key.converter.schemas.enable"], o.Defaults["value.converter.schemas.enable"] = "false", "false"
	})
	w.sinks = map[string]*wholeCopy{"jdbc": w.jdbcCopy(), "iceberg": w.icebergCopy(), "redis": w.redisCopy()}
	w.execute("CREATE TABLE items (id int PRIMARY KEY, name text)", "INSERT INTO items VALUES (1, 'a'), (2, 'b'), (3, 'c')")
	source := s.capture(w.group)
	source["topic.prefix"] = "db"
	connecttest.Create(t, w.url, "source", source)
	w.keysUpTo("c")
	return w
}

func (w *wholeCopies) namesIn(table string) []string {
	var names string
	_ = w.db.QueryRow("SELECT string_agg(name, ' ' ORDER BY name) FROM " + table).Scan(&names) // a new sink has no table yet
	return strings.Fields(names)
}

func (w *wholeCopies) jdbcCopy() *wholeCopy {
	table, config := w.copies()+".items", w.server.login(w.group)
	config["connector.class"], config["table.name.format"] = "JdbcSink", table
	return &wholeCopy{config, func() []string { return w.namesIn(table) }, func() { w.execute("DELETE FROM " + table) }}
}

func (w *wholeCopies) icebergCopy() *wholeCopy {
	config := map[string]string{"connector.class": "IcebergSink", "iceberg.catalog.warehouse": w.TempDir()}
	config["iceberg.control.commit.interval-ms"] = "1000"
	return &wholeCopy{config: config, names: func() []string {
		table, isRenamed := config["iceberg.topic."+wholeTopic+".table"]
		if !isRenamed {
			table = "default.db_public_items"
		}
		names, _ := laketest.Column(w.Context(), config["iceberg.catalog.warehouse"], table, "name") // a new sink has no table yet
		return names
	}}
}

func (w *wholeCopies) redisCopy() *wholeCopy {
	server := connecttest.StartRedis(w.T)
	config := map[string]string{"connector.class": "RedisSink", "redis.uri": fmt.Sprint("redis://127.0.0.1:", server.Port)}
	return &wholeCopy{config, func() (names []string) {
		for key := range strings.FieldsSeq(server.Query("KEYS", "*")) {
			var event struct{ After struct{ Name string } }
			_ = json.Unmarshal([]byte(server.Query("GET", key)), &event) // the key may be gone by now
			names = append(names, event.After.Name)
		}
		slices.Sort(names)
		return names
	}, func() { server.Query("FLUSHALL") }}
}

func (w *wholeCopies) createSinks() {
	for name, sink := range w.sinks {
		sink.config["topics"] = wholeTopic
		connecttest.Create(w.T, w.url, name, sink.config)
	}
}

// told returns a sink's error and warnings.
func (w *wholeCopies) told(sink string) (text string) {
	var status struct {
		Tasks []struct {
			Trace    string
			Warnings []string
		}
	}
	_ = workertest.Call("GET", w.url+"/connectors/"+sink+"/status", nil, &status) // a new connector has none
	for _, task := range status.Tasks {
		text += task.Trace + strings.Join(task.Warnings, "\n")
	}
	return text
}

func (w *wholeCopies) awaitEqual(sinks ...string) {
	w.Helper()
	for _, name := range sinks {
		harness.Retry(w, func() error {
			if got, want, told := w.sinks[name].names(), w.namesIn("items"), w.told(name); !slices.Equal(got, want) || told != "" {
				return fmt.Errorf("%s has %v, want %v: %s", name, got, want, told)
			}
			return nil
		})
	}
}

// awaitStop returns a sink's error. The sink must not have written anything but the rows that it had.
func (w *wholeCopies) awaitStop(name, reason string, had ...string) (message string) {
	w.Helper()
	harness.Retry(w, func() error {
		message = w.told(name)
		if got := w.sinks[name].names(); !slices.Equal(got, had) {
			return harness.Permanent(fmt.Errorf("%s has %v, but the table has %v: %s", name, got, w.namesIn("items"), message))
		} else if !strings.Contains(message, "has stopped") || !strings.Contains(message, reason) {
			return fmt.Errorf("%s has not stopped because of %q: %s", name, reason, message)
		}
		return nil
	})
	return message
}

var printedStep = regexp.MustCompile(`"gregor ([^"]+)"|delete what the sink has written|set (iceberg\.topic\.[\w.]+)=([\w.]+)`)

// obey follows the first remedy of a message.
func (w *wholeCopies) obey(name, message string) {
	w.Helper()
	env := command.ProcessEnvironment()
	env.Defaults.Bootstrap, env.Defaults.Connect = w.broker, strings.TrimPrefix(w.url, "http://")
	for _, step := range printedStep.FindAllStringSubmatch(message, -1) {
		var out strings.Builder
		switch sink := w.sinks[name]; {
		case step[2] != "":
			sink.config[step[2]] = step[3]
			connecttest.Create(w.T, w.url, name, sink.config)
		case step[1] == "":
			sink.empty()
		case cli.Main(nil, env, strings.Fields(step[1]), strings.NewReader(""), &out, &out) != 0:
			w.Fatalf("gregor %s: %s", step[1], &out)
		}
	}
}

func (w *wholeCopies) configureTopic(settings ...string) {
	var changes []kadm.AlterConfig
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	results, err := w.cluster.AlterTopicConfigs(w.Context(), changes, wholeTopic)
	w.check(err)
	w.check(results[0].Err)
}

// keysUpTo returns the keys in the topic that precede the row with a name.
func (w *wholeCopies) keysUpTo(name string) (keys []string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(w.broker), kgo.ConsumeTopics(wholeTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(20*time.Millisecond))
	w.check(err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(w.Context(), harness.Patience)
	defer cancel()
	for {
		for _, r := range client.PollFetches(ctx).Records() {
			if strings.Contains(string(r.Value), `"name":"`+name+`"`) {
				return keys
			}
			keys = append(keys, string(r.Key))
		}
		w.check(ctx.Err())
	}
}

func TestSinksStopUntilTheirCopiesAreWhole(t *testing.T) {
	t.Parallel()
	postgres := startPostgres(t)
	for name, test := range map[string]func(*wholeCopies){"expired": expireRows, "compacted": compactTombstones} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(startWholeCopies(t, postgres, name))
		})
	}
}

func expireRows(w *wholeCopies) {
	w.configureTopic("cleanup.policy=delete")
	w.execute("UPDATE items SET name = 'changed' WHERE id = 3")
	w.keysUpTo("changed")
	results, err := w.cluster.DeleteRecords(w.Context(), kadm.Offsets{wholeTopic: {0: {Topic: wholeTopic, At: 3}}})
	w.check(err)
	w.check(results.Error())
	w.createSinks()
	messages := map[string]string{}
	for name := range w.sinks {
		messages[name] = w.awaitStop(name, "has lost its oldest records")
	}
	for name, message := range messages {
		w.obey(name, message)
		w.awaitEqual(name)
	}
}

func compactTombstones(w *wholeCopies) {
	all := slices.Collect(maps.Keys(w.sinks))
	w.createSinks()
	w.awaitEqual(all...)
	for _, name := range all {
		w.runPrinted("stop " + name)
		w.await(name, func() bool {
			groups, err := w.cluster.DescribeGroups(w.Context(), "connect-"+name)
			return err == nil && groups["connect-"+name].State == "Empty"
		})
	}
	w.execute("DELETE FROM items WHERE id = 2")
	w.compactUntil(func(keys []string) bool { return !slices.Contains(keys, `{"id":2}`) })
	for _, name := range all {
		w.runPrinted("resume " + name)
		w.obey(name, w.awaitStop(name, "may have missed tombstones", "a", "b", "c"))
		w.awaitEqual(name)
	}
}

// TestLateCopiesGetALargeValueAfterCompaction leaves only a row's last update, which has not changed the value.
func TestLateCopiesGetALargeValueAfterCompaction(t *testing.T) {
	t.Parallel()
	w := startWholeCopies(t, startPostgres(t), "large")
	w.execute("ALTER TABLE items ADD doc text", "UPDATE items SET doc = "+largeText+" WHERE id = 1",
		"UPDATE items SET name = 'changed' WHERE id = 1")
	w.compactUntil(func(keys []string) bool { return strings.Count(strings.Join(keys, ""), `{"id":1}`) == 1 })
	w.createSinks()
	w.awaitEqual(slices.Collect(maps.Keys(w.sinks))...)
	if got, want := w.rowsIn(w.db, w.copies()+".items", "doc"), w.rowsIn(w.db, "items", "doc"); !slices.Equal(got, want) {
		t.Errorf("the copy has %.40q, want %.40q", got, want)
	}
}

// compactUntil changes the row 3 until the keys before its last record are as wanted.
func (w *wholeCopies) compactUntil(done func(keys []string) bool) {
	w.configureTopic("cleanup.policy=compact", "min.compaction.lag.ms=0", "delete.retention.ms=1", "segment.ms=1",
		"min.cleanable.dirty.ratio=0")
	harness.Retry(w, func() error {
		name := fmt.Sprint("at", time.Now().UnixNano())
		w.execute("UPDATE items SET name = '" + name + "' WHERE id = 3")
		if keys := w.keysUpTo(name); !done(keys) {
			return fmt.Errorf("the topic still has the keys %v", keys)
		}
		return nil
	})
}
