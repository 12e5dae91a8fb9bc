package sql

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/schema"
)

func change(op, before, after string) string {
	return fmt.Sprintf(`{"before":%s,"after":%s,"source":{"table":"t"},"op":"%s"}`, before, after, op)
}

func reading(topic, how string) string {
	return fmt.Sprintf("CREATE TEMPORARY TABLE %s WITH ('read' = '%s'); ", topic, how)
}

func TestChangeEvents(t *testing.T) {
	n := start(t)
	const null, toast = "null", `{"id":1,"s":"__debezium_unavailable_value"}`
	row := `["null",` + avroRecord("Value", `{"name":"id","type":"long"},{"name":"s","type":["null","string"]}`) + `]`
	avro := n.register(schema.Avro, avroRecord("shop.t.Envelope", `{"name":"before","type":`+row+`},{"name":"after","type":["null","Value"]},
		{"name":"source","type":`+avroRecord("Source", `{"name":"table","type":"string"}`)+`},{"name":"op","type":"string"}`))
	for format, encode := range map[string]func(string) string{"json": strings.Clone, "avro": avro} {
		event := func(op, before, after string) string { return encode(change(op, before, after)) }
		topic, keyless, toasted, truncated := format, format+"_keyless", format+"_toasted", format+"_truncated"
		n.topic(topic, "", "1 => "+event("r", null, `{"id":1,"s":"a"}`), "2 => "+event("c", null, `{"id":2,"s":"b"}`),
			"1 => "+event("u", null, `{"id":1,"s":"c"}`), "2 => "+event("d", `{"id":2,"s":null}`, null), "2 => ")
		n.topic(keyless, "", event("c", null, `{"id":1,"s":"a"}`), event("c", null, `{"id":2,"s":"b"}`), event("d", `{"id":1,"s":null}`, null))
		n.topic(toasted, "", "1 => "+event("c", null, `{"id":1,"s":"a"}`), "1 => "+event("u", null, toast))
		n.topic(truncated, "", "1 => "+event("c", null, `{"id":1,"s":"a"}`), event("t", null, null))
		n.check(
			outcome{script: "SELECT * FROM " + topic, rows: "1 c"},
			outcome{script: "SELECT COUNT(*) FROM " + topic, rows: "1"},
			outcome{script: "SELECT id FROM " + topic + " WHERE s = 'a' OR _offset < 2"},
			outcome{script: reading(topic, "changes") + "SELECT * FROM " + topic, rows: "1 a r; 1 c u; 2 NULL d; 2 b c"},
			outcome{script: reading(topic, "inserts") + "SELECT * FROM " + topic, rows: "1 a; 2 b"},
			outcome{script: reading(topic, "stream"), err: "use 'changes' or 'inserts'"},
			outcome{script: "SELECT s FROM " + keyless, err: "declare a PRIMARY KEY"},
			outcome{script: "CREATE TEMPORARY TABLE " + keyless + " (PRIMARY KEY (id)); SELECT s FROM " + keyless, rows: "b"},
			outcome{script: "SELECT s FROM " + toasted, rows: "a"},
			outcome{script: "SELECT id FROM " + toasted, rows: "1"},
			outcome{script: tolerant + "SELECT id FROM " + truncated, err: "was truncated"},
			outcome{script: reading(truncated, "changes") + "SELECT _op, id FROM " + truncated, rows: "c 1; t NULL"},
			outcome{script: "CREATE TEMPORARY TABLE " + topic + " WITH ('format' = 'json', 'read' = 'changes'); SELECT COUNT(*) FROM " + topic, rows: "5"},
		)
	}
}

func TestDeclaredKeys(t *testing.T) {
	n := start(t)
	n.create("t", 2, "")
	n.produce(n.client, "t", 0, `a => {"id":1,"v":1}`, `b => {"id":2,"v":2}`, `b => `, `c => {"id":3,"v":3}`, `c => `, `c => {"id":3,"v":4}`)
	n.produce(n.client, "t", 1, `x => {"id":3,"v":5}`, `y => {"id":1.0,"v":6}`)
	n.topic("nulls", "", `{"id":1}`, `{}`)
	n.check(
		outcome{script: "CREATE TEMPORARY TABLE t (PRIMARY KEY (id) NOT ENFORCED); SELECT v FROM t", rows: "4; 6"},
		outcome{script: "CREATE TEMPORARY TABLE t (PRIMARY KEY (_key)); SELECT v FROM t", rows: "1; 4; 5; 6"},
		outcome{script: reading("t", "changes") + "SELECT _key FROM t WHERE _op = 'd'", rows: "b; c"},
		outcome{script: "CREATE TEMPORARY TABLE nulls (PRIMARY KEY (id)); SELECT id FROM nulls", err: "offset 1 of nulls/0: the PRIMARY KEY is NULL"},
	)
}

func TestUpdateChangesDeclaredKey(t *testing.T) {
	n := start(t)
	const a, b, c, lacking = `{"email":"a","v":1}`, `{"email":"b","v":2}`, `{"email":"c","v":3}`, `{"email":null}`
	for topic, key := range map[string]string{"keyed": "1 => ", "keyless": ""} {
		n.topic(topic, "", key+change("c", "null", a), key+change("u", a, b), key+change("u", b, b), key+change("u", lacking, b))
		n.topic(topic+"_back", "", key+change("c", "null", a), key+change("u", a, c), key+change("u", c, a))
		for _, declared := range []string{"PRIMARY KEY (email)", "k AS UPPER(email), PRIMARY KEY (k)"} {
			const query = "CREATE TEMPORARY TABLE %s (%s); SELECT email, v FROM %[1]s"
			n.check(
				outcome{script: fmt.Sprintf(query, topic, declared), rows: "b 2"},
				outcome{script: fmt.Sprintf(query, topic+"_back", declared), rows: "a 1"},
			)
		}
	}
}

func TestKeysWithUnreadableSchemas(t *testing.T) {
	n := start(t)
	const first, second, refusal = "\x00\x00\x00\x00\x07\x02 => ", "\x00\x00\x00\x00\x08\x02 => ", "seem to have several schemas"
	n.topic("two", compacted, first+"1", second+"2")
	n.topic("unsampled", compacted, withUnsampled(first+"1", second+"2")...)
	n.topic("one", compacted, first+"1", first+"2")
	n.topic("longs", compacted, "\x00\x00\x00\x00\x01\x00\x00\x01 => 1", "\x00\x00\x00\x00\x02\x00\x00\x02 => 2")
	n.topic("pairs", compacted, "\x00\x00\x00\x01\x00\x00\x00\x01 => 1", "\x00\x00\x00\x02\x00\x00\x00\x01 => 2")
	n.check(
		outcome{script: tolerant + "SELECT * FROM two", err: "(a key has a schema id that the registry does not know); make the schemas readable"},
		outcome{script: "SELECT * FROM unsampled", err: refusal},
		outcome{script: "CREATE TEMPORARY TABLE two (_key BYTES); SELECT * FROM two", rows: "1; 2"},
		outcome{script: reading("two", "stream") + "SELECT * FROM two", rows: "1; 2"},
		outcome{script: "SELECT * FROM one", rows: "2"},
		outcome{script: "SELECT * FROM longs", rows: "1; 2"},
		outcome{script: "SELECT * FROM pairs", rows: "1; 2"},
	)
}

func TestBinaryKeyIsNoNumber(t *testing.T) {
	n := start(t)
	n.topic("t", compacted, "\x00\x00\x00\x01 => 1")
	n.check(outcome{script: "CREATE TEMPORARY TABLE t (_key BIGINT); SELECT _key FROM t", err: "has binary data"},
		outcome{script: "CREATE TEMPORARY TABLE t (_key BIGINT); SELECT _key FROM t", err: "CREATE TEMPORARY TABLE t WITH ('key.format' = 'int');"})
}

func TestOnlyCurrentMisfitsMatter(t *testing.T) {
	n := start(t)
	n.topic("mended", compacted, `a => {"v":"x","id":1}`, `b => {"v":"x","id":2}`, `a => {"v":1,"id":1}`, `b => `)
	n.topic("spoilt", compacted, `a => {"v":1,"id":1}`, `b => {"v":2,"id":2}`, `a => {"v":"x","id":1}`)
	for _, key := range []string{"", ", PRIMARY KEY (id)", ", twice AS 2 * id, k AS twice + 1, PRIMARY KEY (k)"} {
		query := func(topic string) string {
			return fmt.Sprintf("CREATE TEMPORARY TABLE %s (v BIGINT%s); SELECT v FROM %[1]s", topic, key)
		}
		n.check(
			outcome{script: query("mended"), rows: "1"},
			outcome{script: query("spoilt"), err: "offset 2 of spoilt/0: the column v"},
			outcome{script: tolerant + query("spoilt"), rows: "2", warning: "skipped 1 of"}, // the row that it has replaced stays replaced
		)
	}
}

func TestTableThatHasLostItsStartIsRefused(t *testing.T) {
	n := start(t)
	n.topic("t", "cleanup.policy=compact,delete", "a => 1", "b => 2")
	n.trim("t", 1)
	n.check(
		outcome{script: "SELECT * FROM t", err: "t has lost its oldest records"},
		outcome{script: reading("t", "stream") + "SELECT * FROM t", rows: "2"},
	)
}

func TestCompactionLosesNoStart(t *testing.T) {
	n := start(t, gregortest.With("log.cleaner.backoff.ms", "10"), gregortest.With("log.retention.check.interval.ms", "10"))
	n.create("t", 1, compacted+" segment.bytes=1048576 min.cleanable.dirty.ratio=0 delete.retention.ms=0")
	for _, record := range slices.Repeat([]string{`a => {"v":1,"pad":"` + strings.Repeat("x", 600_000) + `"}`}, 4) {
		n.produce(n.client, "t", 0, record)
	}
	n.produce(n.client, "t", 0, `a => {"v":2}`)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		oldest := &lines{}
		_, err := n.runTo(oldest, reading("t", "stream")+"SELECT _offset FROM t WHERE _offset < 2")
		if n.must(err); oldest.all == nil {
			break
		} else if time.Now().After(deadline) {
			t.Fatal("the topic is not compacted")
		}
	}
	n.check(outcome{script: "SELECT v FROM t", rows: "2"})
}
