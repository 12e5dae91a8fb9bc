package icebergsink

import (
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

var plainJSON = []string{"value.converter=Json", "value.converter.schemas.enable=false"}

func typedRow(fields []connect.Field, values ...any) *connect.Struct {
	return &connect.Struct{Schema: &connect.Schema{Type: connect.TypeStruct, Fields: fields}, Values: values}
}

func (l *lake) kindOf(column string) rows.Kind {
	schema := l.load().Schema
	return schema.Columns[schema.Index(column)].Type.Kind
}

func TestColumnsFromPlainJSONKeepTheirMeaning(t *testing.T) {
	for _, upserts := range []bool{false, true} {
		l := newLake(t, plainJSON...)
		if upserts {
			l = newUpserts(t)
			l.set(plainJSON...)
		}
		l.produce("a", object{"price": "B8s=", "day": int64(20574), "inner": object{"price": "B8s="}})
		ok(l.start().catchUp())
		price, day := must(connect.ParseDecimal("19.95")), debezium.Named(connect.TypeInt32, "time.Date")
		fields := []connect.Field{{Name: "price", Schema: debezium.DecimalSchema(10, 2)}}
		inner := typedRow(fields, price)
		fields = append(fields, connect.Field{Name: "day", Schema: day}, connect.Field{Name: "inner", Schema: inner.Schema})
		fields = append(fields, connect.Field{Name: "due", Schema: day})
		l.produce("b", typedRow(fields, price, int32(20574), inner, int32(1)))
		ok(l.start().catchUp())
		if got := l.scan("price", "day", "inner"); len(got) != 2 || got[0] != got[1] || l.kindOf("due") != rows.Date {
			t.Errorf("got the rows %q, and a new column of the kind %v", got, l.kindOf("due"))
		}
	}
}

func TestTextColumnOfTypedTableGetsDigits(t *testing.T) {
	l := newLake(t, plainJSON...)
	l.produce(nil, typedRow([]connect.Field{debezium.Field("price", connect.TypeString)}, "1.00"))
	ok(l.start().catchUp())
	l.produce(nil, typedRow([]connect.Field{{Name: "price", Schema: debezium.DecimalSchema(10, 2)}}, must(connect.ParseDecimal("19.95"))))
	ok(l.start().catchUp())
	l.wantRows(l.scan("price"), "1.00", "19.95")
}
