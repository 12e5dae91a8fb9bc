package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

// sendAvro is like send, with a schema for the values.
func (sh queryShell) sendAvro(topic, schema string, lines ...string) {
	sh.t.Helper()
	file := filepath.Join(sh.t.TempDir(), "value.avsc")
	apptest.WriteFile(sh.t, file, schema)
	sh.says("topic create --if-not-exists -p 1 " + topic)
	sh.must(strings.Join(lines, "\n")+"\n", "produce", topic, "--key-delimiter", " ", "--null-value", "NULL", "--value-schema", file)
}

const orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"},{"name":"item","type":"string"},
	{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}`

func TestQueryOnAvroWritesAvro(t *testing.T) {
	sh := newQueryShell(t)
	sh.sendAvro("orders", orderSchema, `a {"id":1,"item":"tea","at":"2026-01-01T03:00:00Z"}`, `b {"id":2,"item":"jam","at":"2026-01-01T05:00:00Z"}`)
	sh.sql("CREATE TABLE later AS SELECT * FROM orders WHERE at > '2026-01-01 04:00'")
	sh.reaches("SELECT id, item, at FROM later WHERE at > '2026-01-01 04:30'", "2,jam,2026-01-01T05:00:00Z")
	sh.says("schema list", "later-value")

	const halve = " AS SELECT CAST(CAST(id AS STRING) AS DECIMAL) / 2 AS half FROM orders"
	message := sh.rejection("has no fixed scale", "CREATE TABLE halves"+halve)
	sh.sql("CREATE TABLE halves " + sh.printed(`WITH \([^)]*\)`, message) + halve)
	sh.sql("CREATE TABLE scaled AS SELECT CAST(id / 2 AS " + sh.printed(`DECIMAL\(\d+, \d+\)`, message) + ") AS half FROM orders")
	sh.reaches("SELECT half FROM halves", "0.5", "1")
	sh.reaches("SELECT half FROM scaled", "0.50", "1.00")
}

func TestInsertFollowsTheSchemaOfItsTopic(t *testing.T) {
	sh := newQueryShell(t)
	sh.sendAvro("orders", orderSchema, `a {"id":1,"item":"tea","at":"2026-01-01T03:00:00Z"}`)
	sh.send("visits", visit("jam", 5))
	sh.sql("INSERT INTO orders SELECT page AS item, at, 2 AS id FROM visits")
	sh.shows("orders", "written: 1")
	sh.reaches("SELECT id, item, at FROM orders", "1,tea,2026-01-01T03:00:00Z", "2,jam,2026-01-01T00:05:00Z")
	sh.sql("INSERT INTO orders SELECT page AS item FROM visits", "--name", "partial")
	sh.shows("partial", "state: failed", "does not fit the schema of orders")
	sh.sql("INSERT INTO orders SELECT page AS item, page AS remark, at, 3 AS id FROM visits", "--name", "wider")
	sh.shows("wider", "state: failed", "remark")

	file := filepath.Join(t.TempDir(), "order.avsc")
	apptest.WriteFile(t, file, orderSchema)
	sh.says("topic create empty")
	sh.says("schema register empty-value " + file)
	sh.sql("INSERT INTO empty SELECT page AS item, at, 2 AS id FROM visits")
	sh.reaches("SELECT id FROM empty", "2")
	contains(t, sh.sql("DESCRIBE empty", "-o", "csv"), "id,BIGINT")
}

func TestViewIsCreatedAgainWithOtherKeys(t *testing.T) {
	sh := newQueryShell(t)
	sh.sendAvro("orders", orderSchema, `a {"id":1,"item":"tea","at":"2026-01-01T03:00:00Z"}`)
	file := filepath.Join(t.TempDir(), "key.avsc")
	apptest.WriteFile(t, file, `"int"`)
	sh.says("schema register items-key " + file)
	const create = "CREATE TABLE items WITH ('key.type' = 'row') AS SELECT item, COUNT(*) AS n FROM orders GROUP BY item"
	message := sh.rejection("incompatible schema of earlier keys", create)
	sh.says(sh.printed(`schema delete [\w-]+`, message))
	sh.sql(create)
	sh.reaches("SELECT _key.item, n FROM items", "tea,1")
}

func TestQueryFollowsChangeEvents(t *testing.T) {
	sh := newQueryShell(t)
	const envelope = `{"type":"record","name":"Envelope","namespace":"shop.people","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[{"name":"id","type":"int"},{"name":"city","type":"string"}]}]},
		{"name":"after","type":["null","Value"]},{"name":"op","type":"string"},{"name":"ts_ms","type":"long"},
		{"name":"source","type":{"type":"record","name":"Source","fields":[{"name":"table","type":"string"}]}}]}`
	change := func(id, op, city string) string {
		after := `{"id":` + id + `,"city":"` + city + `"}`
		if op == "d" {
			after = "null"
		}
		return `{"id":` + id + `} {"before":null,"after":` + after + `,"op":"` + op + `","ts_ms":1,"source":{"table":"people"}}`
	}
	sh.sendAvro("people", envelope, change("1", "r", "Oslo"), change("2", "r", "Oslo"), change("3", "c", "Rome"))
	sh.sql("CREATE TABLE locals AS SELECT * FROM people WHERE city = 'Oslo'")
	sh.reaches("SELECT id FROM locals", "1", "2")
	sh.says("schema list", "locals-value")
	sh.sendAvro("people", envelope, change("1", "d", ""), change("2", "u", "Rome"), change("3", "u", "Oslo"))
	sh.send("people", `{"id":1} NULL`)
	sh.reaches("SELECT id FROM locals", "3")

	const perCity = "SELECT city, COUNT(*) AS n FROM people GROUP BY city"
	sh.sql("CREATE MATERIALIZED VIEW cities AS " + perCity)
	sh.reaches("SELECT city, n FROM cities", "Oslo,1", "Rome,1")
	const arrivals = "CREATE TABLE arrivals AS " + perCity + ", TUMBLE(_timestamp, INTERVAL '1000' DAY) EMIT CHANGES"
	sh.sql(arrivals)
	sh.reaches("SELECT city, n FROM arrivals", "Oslo,1", "Rome,1")
	sh.send("log", visit("home", 1))
	sh.rejection("people has change events", "INSERT INTO people SELECT 1 AS id FROM log", "--name", "back")
}

func TestQueryOnJSONSchemaKeepsItsNumbers(t *testing.T) {
	sh := newQueryShell(t)
	file := filepath.Join(t.TempDir(), "price.json")
	apptest.WriteFile(t, file, `{"type":"object","properties":{"amount":{"type":"number"}}}`)
	sh.says("topic create prices -p 1")
	sh.must(`{"amount":9007199254740993.01}`+"\n", "produce", "prices", "--value-schema", file)
	sh.sql("CREATE TABLE copied AS SELECT * FROM prices")
	sh.reaches("SELECT amount FROM copied", "9007199254740993.01")
}
