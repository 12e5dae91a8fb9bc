package connector_test

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/test/harness"
)

func avroRecord(name, fields string) string {
	return `{"type":"record","name":"` + name + `","fields":[` + fields + `]}`
}

func (s *site) registerAvro(subject, text string, references ...sr.SchemaReference) (id int) {
	s.Helper()
	stored, err := s.registry.CreateSchema(s.Context(), subject, sr.Schema{Schema: text, References: references})
	s.must(err)
	return stored.ID
}

func (s *site) produceAvro(topic string, id int, json string) {
	s.Helper()
	parsed, err := s.schema(s.Context(), schema.Identity{ID: id})
	s.must(err)
	data, err := parsed.Encode([]byte(json), schema.Readable)
	s.must(err)
	s.produce(kgo.Record{Topic: topic, Value: append(schema.AppendID(nil, id), data...)})
}

// awaitDecoded waits until a topic has some values, which have schemas.
func (s *site) awaitDecoded(topic string, want ...string) {
	s.Helper()
	s.awaitValues(topic, want, func() (got []string) {
		for _, r := range s.records(topic) {
			got = append(got, (&caseRun{site: s}).decode("schema", r.Value))
		}
		return slices.Sorted(slices.Values(got))
	})
}

func (s *site) schemaIDs(subject string) (ids []int) {
	s.Helper()
	versions, err := s.registry.Schemas(s.Context(), subject)
	s.must(err)
	slices.SortFunc(versions, func(a, b sr.SubjectSchema) int { return a.Version - b.Version })
	for _, v := range versions {
		ids = append(ids, v.ID)
	}
	return ids
}

func (s *site) setLevel(subject string, level sr.CompatibilityLevel) {
	s.Helper()
	s.must(s.registry.SetCompatibility(s.Context(), sr.SetCompatibility{Level: level}, subject)[0].Err)
}

// replace waits until the task of the new statement runs. The old one must have read something.
func (s *site) replace(name, script string) {
	s.Helper()
	awaitRead := func(hasRead bool) {
		harness.Retry(s, func() error {
			if p := s.progressOf(name); p.Read > 0 != hasRead || !p.isAtEnd {
				return fmt.Errorf("%s has the status %+v", name, p)
			}
			return nil
		})
	}
	awaitRead(true)
	s.run(script)
	awaitRead(false)
}

func TestCopyRegistersTheVersionsOfItsInputInOrder(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("orders", 1, "delete")
	s.registerAvro("addr", avroRecord("Addr", `{"name":"city","type":"string"}`))
	order := func(id string) int {
		fields := `{"name":"id","type":"` + id + `"},{"name":"addr","type":"Addr"}`
		return s.registerAvro("orders-value", avroRecord("Order", fields), sr.SchemaReference{Name: "Addr", Subject: "addr", Version: 1})
	}
	s.setLevel("orders-value", sr.CompatNone)
	order("boolean") // no record has it, and the next one cannot follow it
	first, second := order("int"), order("long")
	s.setLevel("orders-value", sr.CompatBackwardTransitive)
	s.produceAvro("orders", second, `{"id":2,"addr":{"city":"Rome"}}`)
	s.produceAvro("orders", first, `{"id":1,"addr":{"city":"Oslo"}}`)
	s.run("CREATE TABLE out AS SELECT * FROM orders")
	copied := []string{`{"id":1,"addr":{"city":"Oslo"}}`, `{"id":2,"addr":{"city":"Rome"}}`}
	s.awaitDecoded("out", copied...)
	level := s.registry.Compatibility(t.Context(), "out-value")[0].Level
	if got := s.schemaIDs("out-value"); !slices.Equal(got, []int{first, second}) || level != sr.CompatBackwardTransitive {
		t.Errorf("the output has the schemas %v, and the level %v", got, level)
	}

	s.setLevel("orders-value", sr.CompatNone)
	s.produceAvro("orders", order("string"), `{"id":"x","addr":{"city":"Bern"}}`)
	harness.Retry(t, func() error {
		if failure := s.progressOf("out").failure; !strings.Contains(failure, `run "gregor schema level none --subject out-value" and resume`) {
			return fmt.Errorf("the failure is %q", failure)
		}
		return nil
	})
	s.setLevel("out-value", sr.CompatNone)
	s.run("RESUME QUERY out")
	s.awaitDecoded("out", append(copied, `{"id":"x","addr":{"city":"Bern"}}`)...)
}

func TestCopyKeepsASubjectForEachType(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("events", 1, "delete")
	ids := map[string]int{}
	for _, name := range []string{"Placed", "Refunded"} {
		ids[name] = s.registerAvro("events-"+name, avroRecord(name, `{"name":"amount","type":"int"}`))
		s.produceAvro("events", ids[name], `{"amount":10}`)
	}
	s.run("CREATE TABLE out AS SELECT * FROM events")
	s.awaitDecoded("out", `{"amount":10}`, `{"amount":10}`)
	for name, id := range ids {
		if got := s.schemaIDs("out-" + name); !slices.Equal(got, []int{id}) {
			t.Errorf("%s has the schemas %v, want %d", name, got, id)
		}
	}
}

// logicalTypes describes the latest schema of a topic, whose fields are optional.
func (s *site) logicalTypes(topic string) string {
	s.Helper()
	ids := s.schemaIDs(topic + "-value")
	latest, err := s.schema(s.Context(), schema.Identity{ID: ids[len(ids)-1]})
	s.must(err)
	var describe func(*schema.AvroType) string
	describe = func(t *schema.AvroType) string {
		var parts []string
		for _, f := range t.Fields() {
			parts = append(parts, f.Name()+" "+describe(f.Type()))
		}
		switch t.Kind() {
		case "union", "array":
			return describe(t.Types()[len(t.Types())-1])
		case "record":
			return t.Name() + "(" + strings.Join(parts, ", ") + ")"
		}
		return cmp.Or(t.Logical().Name, t.Kind())
	}
	return describe(latest.Avro())
}

func TestResultsKeepLogicalTypes(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("t", 1, "delete")
	logical := func(name, kind, logical string) string {
		return fmt.Sprintf(`{"name":%q,"type":{"type":%q,"logicalType":%q}}`, name, kind, logical)
	}
	fields := []string{logical("at", "long", "timestamp-millis"), logical("id", "string", "uuid"), logical("wall", "long", "local-timestamp-micros"),
		`{"name":"stops","type":{"type":"array","items":` + avroRecord("Stop", logical("clock", "int", "time-millis")) + `}}`}
	const row = `{"at":"1969-12-31T23:59:59.5Z","id":"123e4567-e89b-12d3-a456-426614174000","wall":"2026-01-01T03:00:00.000001",` +
		`"stops":[{"clock":"14:30:00"}]}`
	s.produceAvro("t", s.registerAvro("t-value", avroRecord("Trip", strings.Join(fields, ","))), row)
	want := (&caseRun{site: s}).decode("schema", s.records("t")[0].Value)
	s.run("CREATE TABLE named AS SELECT at, id, wall, stops FROM t; CREATE TABLE hours AS SELECT window_start, MAX(at) AS latest, " +
		"MIN(CAST(wall AS TIMESTAMP_LTZ)) AS other FROM TUMBLE(TABLE t, DESCRIPTOR(_timestamp), INTERVAL '1' HOUR) GROUP BY window_start EMIT CHANGES")
	s.awaitDecoded("named", want)
	s.awaitEnd("hours")
	for topic, want := range map[string]string{
		"named": "Row(at timestamp-millis, id uuid, wall local-timestamp-micros, stops Row_stops(clock time-millis))",
		"hours": "Row(window_start timestamp-millis, latest timestamp-millis, other string)",
	} {
		if got := s.logicalTypes(topic); got != want {
			t.Errorf("%s has the schema %s, want %s", topic, got, want)
		}
	}
}

func TestCopyAndProjectionReplaceEachOther(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("orders", 1, "delete")
	id := s.registerAvro("orders-value", avroRecord("Order", `{"name":"id","type":"int"},{"name":"pin","type":"string"},
		{"name":"size","type":{"type":"enum","name":"Size","symbols":["S","L"]}},{"name":"tag","type":["int","string"]}`))
	var want []string
	check := func(n int, result string) {
		t.Helper()
		s.produceAvro("orders", id, fmt.Sprintf(`{"id":%d,"pin":"x","size":"L","tag":"a"}`, n))
		want = append(want, result)
		s.awaitDecoded("out", want...)
	}
	const copyAll = "CREATE TABLE out AS SELECT * FROM orders"
	s.run(copyAll)
	check(1, `{"id":1,"pin":"x","size":"L","tag":"a"}`)
	s.replace("out", "CREATE TABLE out AS SELECT id, size, tag, id * 2 AS twice FROM orders")
	check(2, `{"id":2,"size":"L","tag":"a","twice":4}`)
	if got, want := s.logicalTypes("out"), "Order(id long, size enum, tag string, twice long)"; got != want {
		t.Errorf("the projection has the schema %s, want %s", got, want)
	}
	s.replace("out", copyAll)
	check(3, `{"id":3,"pin":"x","size":"L","tag":"a"}`)
}

func TestRESTAPIFollowsADeclaredOutput(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("o", 1, "delete")
	s.produce(kgo.Record{Topic: "o", Value: []byte(`{"id":1,"amount":1.5}`)})
	put := func(declared string) error {
		script := "CREATE TEMPORARY TABLE " + declared + "; INSERT INTO sink SELECT id, amount FROM o"
		return s.call(t.Context(), http.MethodPut, "/connectors/q/config", map[string]string{"connector.class": "SQL", "sql": script}, nil)
	}
	for declared, want := range map[string]string{"sink (total DOUBLE)": "without the column id", "snik (id BIGINT)": "does not read snik"} {
		if err := put(declared); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s gives the error %v, want %q", declared, err, want)
		}
	}
	s.must(put("sink (order_id BIGINT, total DECIMAL(10, 2))"))
	s.awaitValues("sink", []string{`{"order_id":1,"total":1.50}`}, func() []string { return s.values("sink", false) })
}
