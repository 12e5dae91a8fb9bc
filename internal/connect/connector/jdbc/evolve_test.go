package jdbc_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
)

func copyOptions(more ...string) map[string]string {
	return upserts(append([]string{"auto.create", "true", "auto.evolve", "true"}, more...)...)
}

// changed returns a flattened change record. The arguments are the names and values of its fields; a string is a decimal.
func changed(table string, fields ...any) *connect.Record {
	row := &connect.Struct{Schema: structOf()}
	for i := 0; i < len(fields); i += 2 {
		value, schema := fields[i+1], optional(of(connect.TypeInt32))
		switch v := value.(type) {
		case int:
			value, schema = int32(v), of(connect.TypeInt32)
		case int64:
			schema = of(connect.TypeInt64)
		case float32:
			schema = of(connect.TypeFloat32)
		case float64:
			schema = of(connect.TypeFloat64)
		case string:
			d, _ := connect.ParseDecimal(v)
			value, schema = d, connect.DecimalSchema(d.Scale)
		}
		row.Schema.Fields = append(row.Schema.Fields, connect.Field{Name: fields[i].(string), Schema: schema})
		row.Values = append(row.Values, value)
	}
	r := record(table, 0, nil, row)
	r.Key = &connect.Struct{Schema: &connect.Schema{Type: connect.TypeStruct, Name: table + ".Key"}}
	return r
}

func testMigrations(t *testing.T, s system) {
	sink, behind := openSink(t, s, copyOptions()), openSink(t, s, copyOptions())
	first := changed("migrated", "id", 1, "price", "1.25", "qty", 2, "weight", float32(0.5), "dropped", 1, "nulled", 1)
	put(t, behind, first)
	put(t, sink, first, changed("migrated", "id", int64(1)<<40, "price", "0.0049", "qty", "2.50", "weight", 0.123456789012, "nulled", nil))
	put(t, behind, changed("migrated", "id", 3, "price", "0.125", "qty", int64(1)<<40, "weight", 0.5))
	put(t, behind, changed("migrated", "id", 4, "price", "0.00001"))
	put(t, sink, changed("migrated", "id", 5, "price", "0.000010"), changed("migrated", "id", 6, "price", "0.000001"))
	for id, values := range map[string]string{
		"1":             "price = 1.25 AND qty = 2 AND weight = 0.5 AND dropped = 1",
		"1099511627776": "price = 0.0049 AND qty = 2.5 AND weight = 0.123456789012 AND dropped IS NULL AND nulled IS NULL",
		"6":             "price = 0.000001",
		"3":             "price = 0.125 AND qty = 1099511627776",
	} {
		s.expect(t, "SELECT id FROM migrated WHERE "+values, id)
	}
}

func testDottedTopic(t *testing.T, s system) {
	sink := openSink(t, s, copyOptions("table.name.format", "${topic}"))
	err := sink.Put(t.Context(), []*connect.Record{changed("app.public.dotted", "id", 1)})
	if err == nil || !strings.Contains(err.Error(), "RegexRouter") {
		t.Errorf("got %v", err)
	}
}
