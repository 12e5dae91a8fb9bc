//go:build integration

package roundtrip

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
	"github.com/gregorhq/gregor/test/harness"
)

// uncompacted is the option for a topic that can be trimmed.
var uncompacted = map[string]string{"topic.creation.default.cleanup.policy": "delete"}

// repairRun is a source without options, and its table t with three rows.
type repairRun struct{ *trip }

func startRepairRun(t *testing.T, s server, name string, options map[string]string) repairRun {
	g := &group{server: s, name: name, zone: "UTC", converter: plainJSON}
	r := repairRun{&trip{group: g, T: t, db: s.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}}}
	r.start()
	r.execute("CREATE TABLE t (id int PRIMARY KEY, v int)", "INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)")
	source := r.capture(g)
	delete(source, "publication.autocreate.mode")
	r.connector("source", source, map[string]string{"topic.prefix": name, "errors.tolerance": "none"}, options)
	r.awaitEvents(0, "r 1", "r 2", "r 3")
	return r
}

// awaitEvents waits until the topic has just these events after its first ones, and no repair is left. One is "u 1", "-" for a
// tombstone, or with its rows "u map[id:1 v:10] map[id:1 w:10]".
func (r repairRun) awaitEvents(skipped int, want ...string) {
	r.Helper()
	harness.Retry(r, func() error {
		if trace := r.failure("source"); trace != "" {
			return harness.Permanent(fmt.Errorf("the source has failed: %s", trace))
		}
		status, decode := r.status("source"), r.decoder()
		var got []string
		for i, record := range r.records(r.topicOf("t")) {
			e, at := decode(record.Value), i-skipped
			switch {
			case at < 0:
			case e.Op == "":
				got = append(got, "-")
			case at < len(want) && strings.Contains(want[at], "map"):
				got = append(got, fmt.Sprint(e.Op, " ", e.Before, " ", e.After))
			default:
				got = append(got, strings.TrimSpace(e.Op+" "+strings.Trim(string(record.Key), `{"id:}`)))
			}
		}
		if !slices.Equal(got, want) || len(status.Repairs) > 0 {
			return fmt.Errorf("got the events %q, want %q; the status is %+v", got, want, status)
		}
		return nil
	})
}

// awaitWarning returns the commands of the warning with some words.
func (r repairRun) awaitWarning(words string) (commands []string) {
	r.Helper()
	r.await("source", func() bool { return strings.Contains(fmt.Sprint(r.status("source").Mismatches), words) })
	for _, remedy := range r.status("source").Mismatches[0].Remedies("source") {
		commands = append(commands, remedy.Command)
	}
	return commands
}

func (r repairRun) awaitNoWarning() {
	r.Helper()
	r.await("source", func() bool { return len(r.status("source").Mismatches) == 0 })
}

// gregor runs a command as it is printed.
func (r *trip) gregor(line string) {
	r.Helper()
	args := append(strings.Fields(strings.ReplaceAll(line, "'", ""))[1:], "-b", r.broker)
	if args[0] == "connector" {
		args = append(args, "--connect", r.url)
	}
	var out strings.Builder
	if cli.Main(nil, command.ProcessEnvironment(), args, strings.NewReader(""), &out, &out) != 0 {
		r.Fatalf("%s: %s", line, &out)
	}
}

func (r repairRun) topicConfigs() string {
	described, err := r.cluster.DescribeTopicConfigs(r.Context(), r.topicOf("t"))
	r.check(err)
	var texts []string
	for _, c := range described[0].Configs {
		if c.Source.String() == "DYNAMIC_TOPIC_CONFIG" {
			texts = append(texts, c.Key+"="+c.MaybeValue())
		}
	}
	return strings.Join(slices.Sorted(slices.Values(texts)), " ")
}

func (r repairRun) trim(before int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(r.topicOf("t"), 0, before, -1)
	results, err := r.cluster.DeleteRecords(r.Context(), offsets)
	r.check(err)
	r.check(results.Error())
}

func TestSourceKeepsTopicEqualToTable(t *testing.T) {
	t.Parallel()
	type options = map[string]string
	cases := map[string]struct {
		options options
		run     func(repairRun)
	}{
		"compacted": {nil, func(r repairRun) {
			const want = "cleanup.policy=compact delete.retention.ms=604800000 max.compaction.lag.ms=1209600000 min.compaction.lag.ms=604800000"
			if got := r.topicConfigs(); got != want {
				r.Errorf("got %s, want %s", got, want)
			}
		}},
		"retention": {options{"topic.creation.default.retention.ms": "3600000"}, func(r repairRun) {
			if got := r.topicConfigs(); got != "retention.ms=3600000" {
				r.Errorf("got %s", got)
			}
		}},
		"truncated": {uncompacted, func(r repairRun) {
			r.stop("source")
			r.execute("UPDATE t SET v = 11 WHERE id = 1", "TRUNCATE t", "INSERT INTO t VALUES (2, 1)")
			r.tell("source", "resume")
			r.awaitEvents(3, "u 1", "d map[id:1 v:11] map[]", "-", "d 2", "-", "d 3", "-", "c 2")
			r.trim(3) // the next truncation needs nothing before the last one
			r.execute("TRUNCATE t")
			r.awaitEvents(8, "d 2", "-")
		}},
		"truncate_event": {options{"skipped.operations": "none"}, func(r repairRun) {
			r.execute("TRUNCATE t")
			r.awaitEvents(3, "t")
		}},
		"event_on_compacted": {options{"skipped.operations": "none", "topic.creation.default.cleanup.policy": "compact"}, func(r repairRun) {
			r.execute("TRUNCATE t", "INSERT INTO t VALUES (1, 1)")
			r.awaitEvents(3, "d 1", "-", "d 2", "-", "d 3", "-", "c 1")
		}},
		"skipped": {options{"skipped.operations": "t"}, func(r repairRun) {
			r.execute("TRUNCATE t", "INSERT INTO t VALUES (2, 1)")
			remedy := r.awaitWarning("deletes none by itself")[0]
			r.awaitEvents(3, "c 2")
			r.gregor(remedy)
			r.awaitEvents(4, "d 1", "-", "d 3", "-")
			r.awaitNoWarning()
		}},
		"renamed": {nil, func(r repairRun) {
			r.stop("source")
			r.execute("ALTER TABLE t RENAME COLUMN v TO w", "DELETE FROM t WHERE id > 1")
			r.tell("source", "resume")
			r.awaitEvents(7, "u map[id:1 w:<nil>] map[id:1 w:10]")
			r.execute("ALTER TABLE t ADD c int NOT NULL DEFAULT 7")
			r.awaitEvents(8, "u map[c:<nil> id:1 w:10] map[c:7 id:1 w:10]")
		}},
		"recreated": {nil, func(r repairRun) {
			r.execute("DROP TABLE t")
			if remedies := r.awaitWarning("does not find the table"); remedies != nil {
				r.Errorf("%q cannot work", remedies)
			}
			r.gregor("gregor connector verify source " + r.schema(r.group) + ".t --dismiss")
			r.execute("CREATE TABLE t (id int PRIMARY KEY, v int)")
			r.awaitEvents(3, "d 1", "-", "d 2", "-", "d 3", "-")
		}},
		"swapped": {nil, func(r repairRun) {
			r.stop("source")
			r.execute("CREATE TABLE u (id int PRIMARY KEY, v int)", "INSERT INTO u SELECT * FROM t WHERE id > 1")
			r.execute("ALTER TABLE t RENAME TO old", "ALTER TABLE u RENAME TO t", "DROP TABLE old")
			r.tell("source", "resume")
			r.awaitEvents(3, "d 1", "-")
			if got := fmt.Sprint(r.status("source").Mismatches); strings.Contains(got, ".old") {
				r.Errorf("a table without a topic has a warning: %s", got)
			}
		}},
		"finer_time": {nil, func(r repairRun) {
			kind, change := "datetime", "MODIFY at"
			if r.database() == tables.PostgreSQL {
				kind, change = "timestamp", "ALTER at TYPE"
			}
			r.execute("ALTER TABLE t ADD at "+kind+"(3)", "UPDATE t SET at = '2024-01-02 03:04:05.123' WHERE id = 1")
			r.awaitEvents(3, "u 1")
			r.execute("ALTER TABLE t " + change + " " + kind + "(6)")
			r.await("source", func() bool { return slices.Contains(r.fold("t", []string{"at"}).rows, "1704164645123000") })
		}},
		"hidden_name_reused": {options{"column.exclude.list": `.*\.t\.v`}, func(r repairRun) {
			r.stop("source")
			r.execute("ALTER TABLE t RENAME COLUMN v TO w", "ALTER TABLE t ADD v int", "INSERT INTO t VALUES (4, 40, 0)")
			r.tell("source", "resume")
			connecttest.Eventually(r, func() bool { return strings.Contains(r.failure("source"), "(v|w)") }, "the source has not stopped")
			r.stop("source")
			r.gregor(`gregor connector set source column.exclude.list=.*\.t\.(v|w)`)
			r.tell("source", "resume")
			r.awaitEvents(3, "c map[] map[id:4]")
		}},
		"shadow_table": {options{"column.exclude.list": `[^.]+\.t\.v`}, func(r repairRun) {
			r.execute("CREATE TABLE _t_gho (id int PRIMARY KEY, v int)", "INSERT INTO _t_gho SELECT * FROM t")
			connecttest.Eventually(r, func() bool {
				return strings.Contains(r.failure("source")+fmt.Sprint(r.status("source").Mismatches), "has the rows of")
			}, "the source has not refused the table")
			if leaked := r.records(r.topicOf("_t_gho")); len(leaked) > 0 {
				r.Errorf("the topic has %s", leaked[0].Value)
			}
		}},
		"excluded_later": {nil, func(r repairRun) {
			r.gregor(`gregor connector set source column.exclude.list=.*\.t\.v`)
			r.awaitEvents(3, "u map[id:1] map[id:1]", "u 2", "u 3")
		}},
		"unseen_changes": {nil, func(r repairRun) {
			r.stop("source")
			if r.database() == tables.PostgreSQL { // rows share keys
				r.execute("ALTER TABLE t DROP CONSTRAINT t_pkey, REPLICA IDENTITY FULL", "UPDATE t SET id = id + 1", "ALTER TABLE t ADD PRIMARY KEY (id)")
			} else { // a parent cascades under another name
				r.execute("CREATE TABLE p (id int PRIMARY KEY)", "INSERT INTO p SELECT v FROM t",
					"ALTER TABLE t ADD FOREIGN KEY (v) REFERENCES p (id) ON DELETE CASCADE",
					"RENAME TABLE p TO q", "DELETE FROM q WHERE id = 10", "RENAME TABLE q TO p")
			}
			r.tell("source", "resume")
			r.await("source", func() bool { return slices.Equal(r.fold("t", []string{"id"}).rows, r.rowsIn(r.db, "t", "id")) })
		}},
		"added_table": {options{"table.include.list": `.*\.t`}, func(r repairRun) {
			r.execute("CREATE TABLE u (id int PRIMARY KEY)", "INSERT INTO u VALUES (1), (2), (3)", "UPDATE t SET v = 0 WHERE id = 1")
			r.awaitEvents(3, "u 1") // the source has passed those rows in the log
			r.gregor(`gregor connector set source table.include.list=.*\.(t|u)`)
			r.await("source", func() bool { return len(r.fold("u", []string{"id"}).rows) == 3 })
		}},
		"erased": {nil, func(r repairRun) {
			r.gregor("gregor topic erase " + r.topicOf("t") + ` --key {"id":2} --yes --allow-unchecked`)
			r.stop("source")
			r.requestRepairs(host.AnyRows, r.schema(r.group)+".t")
			r.tell("source", "resume")
			r.execute("ALTER TABLE t RENAME COLUMN v TO w")
			r.awaitEvents(0, "r 1", "r 3", "-", "u 1", "u 3")
		}},
		"trimmed": {uncompacted, func(r repairRun) {
			r.trim(1)
			r.execute("TRUNCATE t", "INSERT INTO t VALUES (4, 4)")
			r.awaitWarning("first records have been deleted")
			r.awaitEvents(2, "c 4")
		}},
		"other_writer": {nil, func(r repairRun) {
			client, err := kgo.NewClient(kgo.SeedBrokers(r.broker))
			r.check(err)
			defer client.Close()
			r.check(client.ProduceSync(r.Context(), &kgo.Record{Topic: r.topicOf("t"), Key: []byte(`{"id":9}`), Value: []byte(`{"v":9}`)}).FirstErr())
			r.execute("TRUNCATE t", "INSERT INTO t VALUES (4, 4)")
			r.awaitWarning("another program has written")
			r.awaitEvents(4, "c 4")
		}},
		"more_partitions": {nil, func(r repairRun) {
			_, err := r.cluster.CreatePartitions(r.Context(), 7, r.topicOf("t"))
			r.check(err)
			r.restart("source")
			r.execute("UPDATE t SET v = 1", "TRUNCATE t")
			r.awaitEvents(3, "u 1", "u 2", "u 3", "d 1", "-", "d 2", "-", "d 3", "-")
			if slices.ContainsFunc(r.records(r.topicOf("t")), func(k *kgo.Record) bool { return k.Partition != 0 }) {
				r.Error("keys have moved to other partitions")
			}
		}},
		"wider_key": {nil, func(r repairRun) {
			r.execute(map[bool]string{true: "ALTER TABLE t ALTER id TYPE bigint", false: "ALTER TABLE t MODIFY id bigint"}[r.schema(r.group) == "public"],
				"INSERT INTO t VALUES (4, 4)")
			r.awaitEvents(3, "c 4")
		}},
		"other_key": {nil, func(r repairRun) {
			printed := r.changeKey()
			r.gregor(printed[0] + " --yes")
			r.gregor(printed[1])
			connecttest.Eventually(r, func() bool { return r.failure("source") == "" }, "the source has not restarted")
			r.awaitEvents(0, `r nr":1`, `r nr":2`, `r nr":3`, `r nr":4`)
			r.awaitNoWarning()
		}},
		"other_key_accepted": {nil, func(r repairRun) {
			r.gregor(r.changeKey()[2])
			r.restart("source")
			r.await("source", func() bool { return len(r.records(r.topicOf("t"))) == 5 })
		}},
	}
	for name, start := range map[string]func(*testing.T) server{"postgres": startPostgres, "mariadb": startMariaDB} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			for name, c := range cases {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					c.run(startRepairRun(t, s, name, c.options))
				})
			}
		})
	}
}

// changeKey returns the commands in the error of the source.
func (r repairRun) changeKey() (commands []string) {
	r.stop("source")
	r.execute("UPDATE t SET v = 11 WHERE id = 1", "ALTER TABLE t RENAME COLUMN id TO nr", "INSERT INTO t VALUES (4, 4)")
	r.tell("source", "resume")
	connecttest.Eventually(r, func() bool { return r.failure("source") != "" }, "the source has not stopped")
	for _, record := range r.records(r.topicOf("t")) {
		if strings.Contains(string(record.Key), "nr") {
			r.Errorf("the topic has the key %s", record.Key)
		}
	}
	for _, quoted := range regexp.MustCompile(`"(gregor [^"]*)"`).FindAllStringSubmatch(r.failure("source"), -1) {
		commands = append(commands, quoted[1])
	}
	return commands
}
