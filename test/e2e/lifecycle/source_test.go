//go:build integration

package lifecycle

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// source is a connector that writes to the cell's topic. The key of each record equals its value.
type source struct {
	*connector
	// add puts a value into the system that the connector reads.
	add func(value string)
	// told checks what the user has been told.
	told func() error
	// refills means that the connector writes all values again to a recreated topic.
	refills bool
	// sparesOthers means that it does not if another program has written to the new topic.
	sparesOthers bool

	fed []*record
}

// isAnotherTopic reports whether a source has to take the topic for a new one. It recognises one from the trash.
func (c *cell) isAnotherTopic() bool { return c.recreated && !c.undeleted }

// writes returns the test of a source.
func writes(open func(*cell) *source) func(*cell) {
	return func(c *cell) { open(c).writeThroughEvent() }
}

func (s *source) writeThroughEvent() {
	check := func() error {
		if err := s.told(); err != nil {
			return err
		}
		// A task that is stopped before its commit aborts its records, and the next one writes them again.
		values := strings.Fields(s.Run("gregor consume %s -e --isolation committed --timeout 2m 2>/dev/null", s.topic))
		if s.refills && s.restored && !s.undeleted { // it has reported that it copies everything again
			values = slices.Compact(slices.Sorted(slices.Values(values)))
		}
		return s.hasExactly(values)
	}
	s.age = 0 // the connector sets the times of its records
	// A batch must fit in a segment.
	s.configs["max.message.bytes"] = s.configs["internal.segment.bytes"]
	s.create()
	s.start()
	s.feed(before)
	s.expect(check)
	if s.mode == stopped {
		s.stop()
		s.happen()
		s.start()
	} else if s.refills { // the connector could create the topic again before the event does
		release := s.hold()
		s.happen()
		release()
	} else {
		s.happen()
	}
	for _, r := range s.fed {
		if r.fate == dropped && s.refills && (s.restored || !s.sparesOthers) {
			r.fate = kept
		}
	}
	s.expect(check)
	s.feed(2)
	s.expect(check)
	if s.problems() != nil {
		s.repair()
	}
	s.stop()
}

// repair follows the remedy for a table's problem. The topic must then have a value for exactly the table's keys.
func (s *source) repair() {
	s.Run("gregor connector verify %s --repair --yes --connect %s", s.topic, strings.TrimSuffix(s.address, "/connectors/"+s.topic))
	want := map[string]string{}
	for _, r := range s.fed {
		want[r.key] = r.value
	}
	s.expect(func() error {
		got := map[string]string{}
		for line := range strings.FieldsSeq(s.Run(`gregor consume %s -e --isolation committed -f '%%k=%%v\n' 2>/dev/null`, s.topic)) {
			key, value, _ := strings.Cut(line, "=")
			if got[key] = value; value == "" {
				delete(got, key)
			}
		}
		if problems := s.problems(); problems != nil || !maps.Equal(got, want) {
			return fmt.Errorf("after the repair, the topic has %v, want %v; the problems are %q", got, want, problems)
		}
		return nil
	})
}

func (s *source) feed(n int) {
	for range n {
		value := fmt.Sprintf("v%02d", len(s.records))
		s.add(value)
		s.fed = append(s.fed, &record{key: value, value: value})
		s.records = append(s.records, s.fed[len(s.fed)-1])
	}
}

// fileSource stands for the sources of events. Like any producer, they leave it to the user what becomes of their records.
func fileSource(c *cell) *source {
	file := filepath.Join(c.TempDir(), "in")
	lines, err := os.Create(file)
	c.Check(err)
	c.Cleanup(func() { _ = lines.Close() })
	const transforms = "org.apache.kafka.connect.transforms."
	n := c.connector("FileStreamSource", map[string]string{
		"file": file, "topic": c.topic, "transforms": "hoist,copy,key,value",
		"transforms.hoist.type": transforms + "HoistField$Value", "transforms.hoist.field": "v",
		"transforms.copy.type": transforms + "ValueToKey", "transforms.copy.fields": "v",
	}, onlyField("v"))
	add := func(value string) {
		_, err := fmt.Fprintln(lines, value)
		c.Check(err)
	}
	return &source{connector: n, add: add, told: func() error {
		if warnings := n.warnings(); warnings != nil && !c.recreated {
			return wrong("a warning although nothing is wrong: %q", warnings)
		}
		return nil
	}}
}

// onlyField configures the transformations "key" and "value".
func onlyField(name string) map[string]string {
	return map[string]string{
		"transforms.key.type": "org.apache.kafka.connect.transforms.ExtractField$Key", "transforms.key.field": name,
		"transforms.value.type": "org.apache.kafka.connect.transforms.ExtractField$Value", "transforms.value.field": name,
	}
}

// postgres is the database of all cells.
var postgres *connecttest.Postgres

func startPostgres(t *testing.T) {
	postgres = connecttest.StartPostgres(t)
	for _, limit := range []string{"max_replication_slots", "max_wal_senders"} {
		postgres.Run(fmt.Sprintf("ALTER SYSTEM SET %s = %d", limit, 4*len(columns)))
	}
	postgres.Kill()
	postgres.Start()
}

// postgresSource stands for the sources whose topic is a copy of a table. They repair it, or tell the user why not.
func postgresSource(c *cell) *source {
	table := strings.NewReplacer("-", "_", ".", "_").Replace(c.topic)
	run := func(sql string) {
		_, err := postgres.Query(sql)
		c.Check(err)
	}
	run("CREATE TABLE " + table + " (v text PRIMARY KEY)")
	run("CREATE PUBLICATION " + table + " FOR TABLE " + table)
	n := c.connector("io.debezium.connector.postgresql.PostgresConnector", map[string]string{
		"database.hostname": "127.0.0.1", "database.port": strconv.Itoa(postgres.Port), "database.user": "postgres", "database.dbname": "postgres",
		"topic.prefix": "db", "slot.name": table, "publication.name": table, "table.include.list": "public." + table,
		"transforms": "row,route,key,value", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
		"transforms.route.type":  "org.apache.kafka.connect.transforms.RegexRouter",
		"transforms.route.regex": ".*", "transforms.route.replacement": c.topic,
	}, onlyField("v"))
	add := func(value string) { run("INSERT INTO " + table + " VALUES ('" + value + "')") }
	return &source{connector: n, add: add, refills: true, sparesOthers: true, told: func() error {
		problems, hasOtherWriter := n.problems(), c.isAnotherTopic() && !c.restored
		if !hasOtherWriter && problems != nil {
			return wrong("a problem although nothing is wrong: %q", problems)
		}
		if hasOtherWriter && (len(problems) != 1 || linesWith(problems[0], "public."+table+":", "created again") == nil) {
			return fmt.Errorf("want a problem with the table's new topic, got %q", problems)
		}
		return nil
	}}
}

// mirrorCopy is a mirror whose target is the cell's topic.
func mirrorCopy(c *cell) *source {
	alias, original, _ := strings.Cut(c.topic, ".")
	c.Run("gregor topic create %s -p 1", original)
	n := c.mirrorOf(alias, original)
	add := func(value string) { c.Run("gregor produce %s -k %s %[2]s", original, value) }
	return &source{connector: n, add: add, refills: true, told: func() error {
		warnings := n.warnings()
		if !c.isAnotherTopic() && len(warnings) > 0 {
			return wrong("a warning although nothing is wrong: %q", warnings)
		} else if c.isAnotherTopic() && len(linesWith(strings.Join(warnings, ""), "created again on the target")) != 1 {
			return fmt.Errorf("want one report of the new topic, got %q", warnings)
		}
		return nil
	}}
}
