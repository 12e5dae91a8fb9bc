package icebergsink

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// event produces a change whose row has some fields.
func (l *lake) event(partition int32, key int, fields ...any) *connect.Record {
	row := structOf("db.shop.items.Value", append(fields, "id", int64(key))...)
	l.pass(time.Second)
	r := l.produce(int64(key), structOf("t.Envelope", "op", "u", "after", row, "source", structOf("", "db", "shop", "table", "my items")))
	*r.Partition = partition
	return r
}

func TestChangeEventsMakeACopyWithoutOptions(t *testing.T) {
	l := newLake(t)
	l.produce(int64(9), nil) // after compaction, a topic can begin with a tombstone
	ok(l.start().catchUp())
	l.event(0, 1, "text", "old")
	l.event(0, 2, "text", "deleted")
	ok(l.start().catchUp())
	l.produce(int64(2), nil)
	l.event(0, 1, "text", "new")
	k := l.start()
	ok(k.catchUp())
	l.wantRows(l.scan("id", "text"), "1|new")
	if s := k.status(); len(s.Warnings) > 0 || s.Tombstones > 0 || l.load().PartitionBy() != "" {
		t.Errorf("got %+v", s)
	}
}

func TestKeysWithSchemasAreTheSameWithAndWithoutTheOption(t *testing.T) {
	l := newLake(t, "value.converter=JsonConverter")
	const schema = `{"schema":{"type":"struct","version":%d,"fields":[{"field":"id","type":"int32"}]},"payload":{"id":1}}`
	l.event(0, 1, "text", "old").Key = fmt.Appendf(nil, schema, 1)
	l.event(0, 1, "text", "new").Key = fmt.Appendf(nil, schema, 2)
	ok(l.start().catchUp())
	l.wantRows(l.scan(rows.KeyColumn, "text"), `{"id":1}|new`)
}

func TestViewMakesACopyWithoutOptions(t *testing.T) {
	l := newLake(t, "value.converter=JsonConverter")
	const key = `{"schema":{"type":"struct","name":%q,"fields":[{"field":"id","type":"int32"}]},"payload":{"id":1}}`
	l.produce(fmt.Appendf(nil, key, wire.QueryKeyType), structOf("", "text", "old"))
	l.produce(fmt.Appendf(nil, key, wire.QueryKeyType), structOf("", "text", "new"))
	ok(l.start().catchUp())
	l.wantRows(l.scan("text"), "new")
}

func TestOtherTablesHaveARowForEachRecord(t *testing.T) {
	for name, prepare := range map[string]func(*lake){
		"no events": func(l *lake) { l.produce(int64(1), object{"text": "a"}) },
		"no keys":   func(l *lake) { l.event(0, 1).Key = nil },
		"option":    func(l *lake) { l.set(upsertOption + "=false"); l.event(0, 1) },
		"existing": func(l *lake) {
			l.set(upsertOption + "=false")
			l.event(0, 1)
			ok(l.start().catchUp())
			l.set(upsertOption + "=")
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLake(t)
			prepare(l)
			l.event(0, 1)
			l.event(0, 1)
			ok(l.start().catchUp())
			l.wantRows(l.scan(rows.OffsetColumn), "0", "1", "2")
		})
	}
}

func TestEventsWithoutTypesAreNoRows(t *testing.T) {
	l := newLake(t)
	l.produce(int64(1), object{"op": "c", "source": object{"connector": "postgresql"}, "after": object{"price": "B8s="}})
	wantError(t, l.start().catchUp(), upsertOption+"=false")
}

// priced produces a change whose row has a decimal with the scale of its text.
func (l *lake) priced(key int, text string) {
	price := must(connect.ParseDecimal(text))
	row := l.event(0, key, "price", "").Value.(*connect.Struct).Get("after").(*connect.Struct)
	row.Schema.Fields[0].Schema, row.Values[0] = debezium.DecimalSchema(5+price.Scale, price.Scale), price
}

func TestOldRowsKeepADecimalThatGetsMorePlaces(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		l := newUpserts(t)
		for key, text := range []string{"0.00", "-1.50", "7.00", "8.00"} {
			l.priced(key, text)
		}
		k := l.start()
		ok(k.catchUp())
		l.priced(4, "2.25")
		l.priced(2, "0.125")
		l.produce(int64(3), nil)
		l.priced(5, "0.0625")
		if crashes { // after the columns have changed
			ok(k.put(4))
			k = k.restart()
		}
		ok(k.catchUp())
		l.priced(1, "-2.5000")
		ok(k.step(0))
		l.wantRows(l.scan("id", "price"), "0|0", "1|-15000", "2|1250", "4|22500", "5|625")
		ok(k.catchUp())
		l.wantRows(l.scan("id", "price"), "0|0", "1|-25000", "2|1250", "4|22500", "5|625")
		if warnings := k.status().Warnings; len(warnings) > 0 {
			t.Errorf("got %q", warnings)
		}
	}
}

func TestValueThatDoesNotFitStopsUntilANewTableHoldsIt(t *testing.T) {
	for wanted, values := range map[string][]any{"double": {0.5, 0.0012345678901234567}, "string": {0.5, "n/a"}} {
		l := newLake(t)
		l.produce(nil, object{"score": values[0]})
		ok(l.start().catchUp())
		l.produce(nil, object{"score": values[1]})
		err := l.start().catchUp()
		wantError(t, err, "score:"+wanted)
		l.set(regexp.MustCompile(`iceberg\.topic\.\S+=[\w.:]+`).FindAllString(err.Error(), -1)...)
		ok(l.start().catchUp())
		var got []any
		l.eachRow(l.load(), must(columnsOf(l.load().Schema, "score")), func(row rows.Row) {
			if wanted == "double" {
				got = append(got, row[0].Double())
			} else {
				got = append(got, rowText(row))
			}
		})
		if fmt.Sprint(got) != fmt.Sprint(values) {
			t.Errorf("got %v, want %v", got, values)
		}
	}
}
